/** Credentials from the `AWS_*` variables, a shared credentials file or a role. No message contains a value. */
import { readFile } from 'node:fs/promises';
import { decodeText, type Environment, oneLine } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { kindOf, profileOf, settingsOf } from './profile-files.ts';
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

/**
 * The sources that the environment names, in the order of the AWS SDKs. Nothing is probed.
 *
 * @param stallMs silence after which a connection to a credential service is given up
 */
export function credentialSource(
  file: string | null,
  environment: Environment,
  rereadMs: number,
  log: StoreLog,
  region = 'us-east-1',
  stallMs = 5000,
): CredentialSource {
  const variable = (name: string): string => environment[name]?.trim() ?? '';
  const isSet = (...names: string[]): boolean => names.some((name) => variable(name) !== '');
  const profile = profileOf(file, environment);
  const isRoleOfKeys = isSet('AWS_PROFILE') && kindOf(profile) === 'role from variables';
  if (file === null && isSet('AWS_ACCESS_KEY_ID') && !isRoleOfKeys) return fromVariables(environment);
  const service = [
    isSet('AWS_WEB_IDENTITY_TOKEN_FILE') && roles.webIdentity,
    isSet('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI', 'AWS_CONTAINER_CREDENTIALS_FULL_URI') && roles.container,
    variable('AWS_EC2_METADATA_DISABLED').toLowerCase() === 'false' && roles.instance,
  ].find((each) => each !== false);
  const settings = { environment, profile, region, pauseMs: rereadMs, stallMs, log };
  const keys = new CredentialsFile(profile.credentialsPath, profile.name, rereadMs, log);
  const ofProfile = new RoleCredentials(roles.profile, settings);
  const namesProfile = file !== null || isSet('AWS_PROFILE', 'AWS_SHARED_CREDENTIALS_FILE');
  let chosen: CredentialSource = namesProfile ? keys : fromVariables(environment);
  if (service !== undefined) chosen = new RoleCredentials(service, settings);
  let chosenAtMs = Number.NEGATIVE_INFINITY;
  // The files may appear or change later. While they name nothing, as when they are half written, the choice stays.
  const choose = (maxAgeMs: number): CredentialSource => {
    if (performance.now() - chosenAtMs < maxAgeMs) return chosen;
    chosenAtMs = performance.now();
    const kind = kindOf(profile);
    if (kind !== 'none') chosen = kind === 'keys' ? keys : ofProfile;
    return chosen;
  };
  return { current: () => choose(rereadMs).current(), reread: () => choose(0).reread() };
}
