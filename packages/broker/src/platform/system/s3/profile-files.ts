/** The shared files of AWS, as far as is needed to tell plain keys from what takes the AWS SDK. */
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { decodeText, type Environment } from '../../config/mod.ts';

export interface Profile {
  readonly name: string;
  /** Empty if there is neither a variable nor a home directory. */
  readonly credentialsPath: string;
  readonly configPath: string;
}

/** `none`: the profile is absent, or names no complete source. `keys`: those of the credentials file are used as they are. */
export type ProfileKind = 'none' | 'keys' | 'role from variables' | 'other';

const sourceSettings = /^(credential_process|login_session|sso_\w+)$/;

const hasKeys = (settings: ReadonlyMap<string, string>): boolean =>
  ['aws_access_key_id', 'aws_secret_access_key'].every((name) => settings.get(name));

function homeOfUser(): string {
  try {
    return homedir();
  } catch {
    return '';
  }
}

export function profileOf(file: string | null, environment: Environment): Profile {
  const home = environment['HOME'] || (environment['AWS_PROFILE'] ? homeOfUser() : '');
  const pathOf = (variable: string, name: string): string => {
    const path = environment[variable]?.trim() || (home && `~/.aws/${name}`);
    return path.startsWith('~/') ? join(home, path.slice(2)) : path;
  };
  return {
    name: environment['AWS_PROFILE']?.trim() || 'default',
    credentialsPath: file ?? pathOf('AWS_SHARED_CREDENTIALS_FILE', 'credentials'),
    configPath: pathOf('AWS_CONFIG_FILE', 'config'),
  };
}

/** Settings before the first section belong to the default profile. */
export function settingsOf(text: string, profile: string): Map<string, string> {
  const settings = new Map<string, string>();
  let section = 'default';
  for (const raw of text.split(/\r\n?|\n/)) {
    const line = raw.replace(/(?:^|\s)[#;].*/s, '').trim();
    const heading = /^\[\s*(?:profile\s+)?(["']?)(.*?)\1\s*\]$/.exec(line);
    const setting = /^(\w+)\s*=\s*(["']?)(.*)\2$/.exec(line);
    if (heading !== null) section = heading[2];
    else if (setting !== null && section === profile) settings.set(setting[1].toLowerCase(), setting[3]);
  }
  return settings;
}

/** As in the SDK, both files make up a profile, and a role with a source takes precedence over keys. */
export function kindOf({ name, credentialsPath, configPath }: Profile): ProfileKind {
  const [config, credentials] = [configPath, credentialsPath].map((path) => {
    try {
      return settingsOf(decodeText(readFileSync(path)), name);
    } catch {
      return new Map<string, string>();
    }
  });
  const all = new Map([...config, ...credentials]);
  if (all.has('role_arn') && all.get('credential_source') === 'Environment') return 'role from variables';
  if (all.has('role_arn') && (all.has('source_profile') || all.has('credential_source'))) return 'other';
  if (hasKeys(credentials)) return 'keys';
  if (hasKeys(all) || (all.has('role_arn') && all.has('web_identity_token_file'))) return 'other';
  return [...all.keys()].some((setting) => sourceSettings.test(setting)) ? 'other' : 'none';
}
