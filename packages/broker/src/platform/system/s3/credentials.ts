/** Credentials from the `AWS_*` variables or a shared credentials file. No message contains a value. */
import { readFile } from 'node:fs/promises';
import { decodeText, type Environment, oneLine } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';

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

/** Settings before the first section belong to the default profile. @throws Error */
function parseProfile(text: string, profile: string): Credentials {
  const settings = new Map<string, string>();
  let section = 'default';
  for (const raw of text.split(/\r\n?|\n/)) {
    const line = raw.replace(/(?:^|\s)[#;].*/s, '').trim();
    const heading = /^\[\s*(?:profile\s+)?(.*?)\s*\]$/.exec(line);
    const setting = /^(\w+)\s*=\s*(["']?)(.*)\2$/.exec(line);
    if (heading !== null) section = heading[1];
    else if (setting !== null && section === profile) settings.set(setting[1].toLowerCase(), setting[3]);
  }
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
      const advice = `set ${names[0]} and ${names[1]}, or name a credentials file in AWS_SHARED_CREDENTIALS_FILE`;
      throw new ObjectStoreError('refused', `no S3 credentials: ${(error as Error).message}; ${advice}`);
    }
  };
  return { current, reread: current };
}

/** In order: `file`, the keys in the environment, the file that the environment names. */
export function credentialSource(
  file: string | null,
  environment: Environment,
  rereadMs: number,
  log: StoreLog,
): CredentialSource {
  const variable = (name: string): string => environment[name]?.trim() ?? '';
  const path = file ?? (variable('AWS_ACCESS_KEY_ID') === '' ? variable('AWS_SHARED_CREDENTIALS_FILE') : '');
  if (path === '') return fromVariables(environment);
  return new CredentialsFile(path, variable('AWS_PROFILE') || 'default', rereadMs, log);
}
