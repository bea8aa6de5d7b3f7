/** Credentials from the `AWS_*` variables, a shared credentials file or a role. No message contains a value. */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { decodeText, type Environment, oneLine } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { RoleCredentials, roles } from './role-credentials.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Empty for long-term keys. */
  readonly sessionToken: string;
}

export type StoreLog = (level: 'info' | 'warn' | 'error', text: string) => void;

export interface CredentialSource {
  /** The same object until the values change. Rejects as `refused` when there are none. */
  current(): Promise<Credentials>;
  /** As `current`, without trusting an earlier read. */
  reread(): Promise<Credentials>;
}

const settingNames = ['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token'];

/** `names`: as the user wrote them. @throws Error */
function readSettings(names: readonly string[], lookUp: (name: string) => string | undefined): Credentials {
  const [accessKeyId, secretAccessKey, sessionToken] = names.map((name) => {
    const value = lookUp(name)?.trim() ?? '';
    if (value === '' && name !== names[2]) throw new Error(`${name} is not set`);
    // All but the secret key are sent in headers.
    if (name !== names[1] && /[^!-~]/.test(value)) throw new Error(`${name} contains a space or a non-ASCII character`);
    return value;
  });
  return { accessKeyId, secretAccessKey, sessionToken };
}

/** Settings before the first section belong to the default profile. */
function settingsOf(text: string, profile: string): Map<string, string> {
  const settings = new Map<string, string>();
  let section = 'default';
  for (const raw of text.split(/\r\n?|\n/)) {
    const line = raw.replace(/(?:^|\s)[#;].*/s, '').trim();
    const heading = /^\[\s*(?:profile\s+)?(.*?)\s*\]$/.exec(line);
    const setting = /^(\w+)\s*=\s*(["']?)(.*)\2$/.exec(line);
    if (heading !== null) section = heading[1];
    else if (setting !== null && section === profile) settings.set(setting[1].toLowerCase(), setting[3]);
  }
  return settings;
}

/** @throws Error */
function parseProfile(text: string, profile: string): Credentials {
  const settings = settingsOf(text, profile);
  if (settings.size === 0) throw new Error('the file has no such profile');
  return readSettings(settingNames, (name) => settings.get(name));
}

/** Reads by path, so that it also follows a renamed file or a swapped symbolic link. */
class CredentialsFile implements CredentialSource {
  readonly #path: string;
  readonly #profile: string;
  readonly #rereadMs: number;
  readonly #log: StoreLog;
  #lastGood: Credentials | null = null;
  #lastProblem = '';
  #latest: Promise<Credentials> | null = null;
  #readAt = 0;

  constructor(path: string, profile: string, rereadMs: number, log: StoreLog) {
    this.#path = path;
    this.#profile = profile;
    this.#rereadMs = rereadMs;
    this.#log = log;
  }

  current(): Promise<Credentials> {
    return this.#latest !== null && performance.now() - this.#readAt < this.#rereadMs ? this.#latest : this.reread();
  }

  reread(): Promise<Credentials> {
    const read = (): Promise<Credentials> => this.#read();
    this.#readAt = performance.now();
    // One after the other, so that an older version never replaces a newer one.
    this.#latest = this.#latest?.then(read, read) ?? read();
    return this.#latest;
  }

  async #read(): Promise<Credentials> {
    const source = `profile "${this.#profile}" of ${this.#path}`;
    try {
      const found = parseProfile(decodeText(await readFile(this.#path)), this.#profile);
      this.#lastProblem = '';
      if (this.#lastGood !== null && JSON.stringify(found) === JSON.stringify(this.#lastGood)) return this.#lastGood;
      if (this.#lastGood !== null) this.#log('info', oneLine(`read new S3 credentials from ${source}`));
      this.#lastGood = found;
      return found;
    } catch (error) {
      const problem = oneLine(`cannot read S3 credentials from ${source}: ${(error as Error).message}`);
      if (this.#lastGood === null) throw new ObjectStoreError('refused', problem);
      // The file may be half written.
      if (problem !== this.#lastProblem) this.#log('warn', `${problem}; the previous credentials stay in use`);
      this.#lastProblem = problem;
      return this.#lastGood;
    }
  }
}

function fromVariables(environment: Environment): CredentialSource {
  const names = settingNames.map((name) => name.toUpperCase());
  let credentials: Credentials | undefined;
  const current = async (): Promise<Credentials> => {
    try {
      credentials ??= readSettings(names, (name) => environment[name]);
      return credentials;
    } catch (error) {
      const advice =
        `set ${names[0]} and ${names[1]}, AWS_SHARED_CREDENTIALS_FILE or AWS_PROFILE, ` +
        'or AWS_EC2_METADATA_DISABLED=false for an instance role';
      throw new ObjectStoreError('refused', `no S3 credentials: ${(error as Error).message}; ${advice}`);
    }
  };
  return { current, reread: current };
}

/** False if the profile names a role, a process or single sign-on. A file that is not there yet may still get keys. */
function isProfileOfKeys(path: string, profile: string, hasConfig: boolean): boolean {
  let text = '';
  try {
    text = decodeText(readFileSync(path));
  } catch {
    return !hasConfig;
  }
  const settings = settingsOf(text, profile);
  if (settings.has(settingNames[0])) return true;
  return !hasConfig && !settings.has('role_arn') && !settings.has('credential_process');
}

/** The first source that the environment names, in the order of the AWS SDKs. Nothing is probed. */
export function credentialSource(
  file: string | null,
  environment: Environment,
  rereadMs: number,
  log: StoreLog,
  region = 'us-east-1',
): CredentialSource {
  const variable = (name: string): string => environment[name]?.trim() ?? '';
  const isSet = (...names: string[]): boolean => names.some((name) => variable(name) !== '');
  if (file === null && isSet('AWS_ACCESS_KEY_ID')) return fromVariables(environment);
  const path = file ?? variable('AWS_SHARED_CREDENTIALS_FILE');
  const profile = variable('AWS_PROFILE') || 'default';
  if (path !== '' && isProfileOfKeys(path, profile, isSet('AWS_CONFIG_FILE'))) {
    return new CredentialsFile(path, profile, rereadMs, log);
  }
  const role = [
    isSet('AWS_PROFILE', 'AWS_SHARED_CREDENTIALS_FILE') && roles.profile,
    isSet('AWS_WEB_IDENTITY_TOKEN_FILE') && roles.webIdentity,
    isSet('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI', 'AWS_CONTAINER_CREDENTIALS_FULL_URI') && roles.container,
    variable('AWS_EC2_METADATA_DISABLED').toLowerCase() === 'false' && roles.instance,
    isSet('AWS_CONFIG_FILE') && roles.profile,
  ].find((each) => each !== false);
  return role === undefined
    ? fromVariables(environment)
    : new RoleCredentials(role, environment, region, rereadMs, log);
}
