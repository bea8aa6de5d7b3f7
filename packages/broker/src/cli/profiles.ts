/**
 * Profiles: names for brokers, with address and token, in a file that only its user can read. The broker of a command comes
 * from the first of: the flags, the variables, the chosen profile, the default address.
 */

import { chmod, mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { decodeText, type Environment, optionTable, redactCredentials } from '../platform/config/mod.ts';
import { rotatingFiles } from './rotating-file.ts';
import { UsageError } from './values.ts';

export interface Profile {
  readonly url: string;
  /** null: the broker asks for none. */
  readonly token: string | null;
  /** True: what destroys wants the name of the queue typed, and `bench` is refused. */
  readonly protected: boolean;
}

export interface ProfileFile {
  /** Name of the profile in use; null: none. */
  readonly current: string | null;
  readonly profiles: Readonly<Record<string, Profile>>;
}

/** The broker that a command calls. */
export interface Target extends Omit<Profile, 'token'> {
  /** A function if the token is in a file, which may be replaced. */
  readonly token: string | (() => string) | null;
  /** Name of its profile; null: it has none. */
  readonly profile: string | null;
}

export const urlDefault = `http://${optionTable.host.default}:${optionTable.port.default}`;

/** Empty for a user without a passwd entry, as in a container. */
function homeOfUser(): string {
  try {
    return homedir();
  } catch {
    return '';
  }
}

const hasHome = ({ XDG_CONFIG_HOME, HOME }: Environment): boolean => Boolean(XDG_CONFIG_HOME || HOME || homeOfUser());

export function profilePath({ XDG_CONFIG_HOME, HOME }: Environment): string {
  return join(XDG_CONFIG_HOME || join(HOME || homedir(), '.config'), 'lanemq', 'config.json');
}

/** The profiles of the user; none when there is no file. @throws UsageError when the file cannot be understood. */
export async function readProfiles(environment: Environment): Promise<ProfileFile> {
  if (!hasHome(environment)) return { current: null, profiles: {} };
  const path = profilePath(environment);
  let text: string;
  try {
    text = decodeText(await readFile(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { current: null, profiles: {} };
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`);
  }
  const file = parsed(text);
  if (file === null) throw new UsageError(`${path} is not a valid profiles file: fix or delete it`);
  return file;
}

function parsed(text: string): ProfileFile | null {
  try {
    const { current = null, profiles } = JSON.parse(text) as Partial<ProfileFile>;
    const isWhole = Object.values(profiles ?? {}).every(({ url }) => typeof url === 'string');
    return profiles === undefined || !isWhole ? null : { current, profiles };
  } catch {
    return null;
  }
}

/** Replaces the file as a whole: a command that is killed leaves the old one. */
export async function writeProfiles(environment: Environment, file: ProfileFile): Promise<void> {
  if (!hasHome(environment))
    throw new UsageError('there is no home directory for profiles: set HOME or XDG_CONFIG_HOME');
  const path = profilePath(environment);
  const draft = `${path}.${process.pid}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFile(draft, `${JSON.stringify(file, null, 2)}\n`, { mode: 0o600 });
  await chmod(draft, 0o600);
  await rename(draft, path);
}

/**
 * The broker to call. A token of a profile goes to the addresses of that profile only; LANEMQ_TOKEN, or else that of
 * LANEMQ_TOKEN_FILE, goes to whatever address is in force, unless a flag names a profile that has a token.
 *
 * @throws UsageError when there is no profile of the name.
 */
export async function targetOf(
  environment: Environment,
  urlFlag: string | undefined,
  profileFlag: string | undefined,
): Promise<Target> {
  const { profiles, current } = await readProfiles(environment);
  const { LANEMQ_URL, LANEMQ_TOKEN, LANEMQ_TOKEN_FILE, LANEMQ_PROFILE } = environment;
  const isNamed = profileFlag !== undefined;
  const name = profileFlag ?? (LANEMQ_PROFILE || current);
  const profile = name === null ? undefined : profiles[name];
  if (profile === undefined && (isNamed || LANEMQ_PROFILE)) {
    throw new UsageError(`there is no profile ${name}: \`lanemq profile\` lists them`);
  }
  const url = urlFlag ?? ((isNamed ? profile?.url : LANEMQ_URL || profile?.url) || urlDefault);
  const addresses = addressesOf(url);
  // Errors would quote fragments of a malformed URL, in which a password can no longer be recognized.
  if (url.includes('@') && !addresses.every((each) => /^https?:\/\/\S+$/i.test(each) && URL.canParse(each))) {
    throw new UsageError(
      `invalid broker URL ${redactCredentials(url)}: use http:// or https://, and LANEMQ_TOKEN for credentials`,
    );
  }
  const isProfiles = profile !== undefined && addresses.every((each) => addressesOf(profile.url).includes(each));
  const ofEnvironment = () => LANEMQ_TOKEN || (LANEMQ_TOKEN_FILE && tokenInFile(LANEMQ_TOKEN_FILE));
  const token =
    isProfiles && isNamed ? (profile.token ?? ofEnvironment()) : ofEnvironment() || (isProfiles && profile.token);
  return {
    url,
    // Also removes the byte order mark that `$(cat token.txt)` keeps.
    token: typeof token === 'function' ? token : (token || '').trim() || null,
    profile: isProfiles ? name : null,
    // Also when the address was given directly: it is the same broker.
    protected: Object.values(profiles).some(
      (each) => each.protected && addressesOf(each.url).some((one) => addresses.includes(one)),
    ),
  };
}

function tokenInFile(path: string): () => string {
  return rotatingFiles({ LANEMQ_TOKEN_FILE: path }, ({ LANEMQ_TOKEN_FILE: text = '' }) => {
    if (/^[!-~]+$/.test(text.trim())) return text.trim();
    throw new UsageError('LANEMQ_TOKEN_FILE must name a file with one token');
  });
}

/** The addresses of one broker or cluster, which have commas between them. */
function addressesOf(url: string): string[] {
  const addresses = url.split(',').map((each) => each.trim().replace(/\/+$/, ''));
  return addresses.filter((each) => each !== '');
}
