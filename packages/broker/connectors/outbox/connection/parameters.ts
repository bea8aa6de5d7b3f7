/** Connection parameters by the rules of libpq: those of the string, then of its service, then the `PG*` variables. */
import { existsSync, readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { unescape as percentDecode } from 'node:querystring';

/** By libpq's keywords. Empty values are left out. Unknown ones, such as Prisma's `schema`, have no effect. */
export type Parameters = Readonly<Record<string, string | undefined>>;

type Entry = [keyword: string, value: string];

/** The variables that are not `PG` followed by a keyword without its underscores. */
const irregularVariables: Parameters = { dbname: 'PGDATABASE', application_name: 'PGAPPNAME' };
const keywordsWithVariable = `host hostaddr port dbname user password passfile service options application_name
  connect_timeout channel_binding require_auth gssencmode sslmode sslnegotiation sslcert sslkey sslcertmode sslrootcert
  sslcrl sslcrldir sslsni ssl_min_protocol_version ssl_max_protocol_version`.split(/\s+/);

/** `URL` accepts neither several hosts, nor a `?` or `#` in a password. */
const urlPattern = /^postgres(?:ql)?:\/\/(?:((?:(?!\?\w+=)[^/])*)@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s;
const pairPattern = /\s*(\w+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|(?!')((?:[^\s\\]|\\.)*))\s*/gsy;

/** The text may contain a password, so it is not quoted. */
const malformed = (): TypeError =>
  new TypeError('the database URL must have the form postgres://user:password@host:5432/database, or host=… dbname=…');

function splitAt(text: string, separator: string): Entry {
  const [first, ...rest] = text.split(separator);
  return [first, rest.join(separator)];
}

function parseUrl([, credentials = '', authority, dbname = '', query = '']: RegExpExecArray): Entry[] {
  const [user, password] = splitAt(credentials, ':');
  const servers = authority.split(',').map((server) => /^(?:\[(.+)\]|([^:]*))(?::(\d*))?$/.exec(server));
  if (servers.includes(null)) throw malformed();
  const host = servers.map((server) => server?.[1] ?? server?.[2]).join();
  const port = servers.map((server) => server?.[3]).join();
  const given = Object.entries({ user, password, host, port, dbname }).filter(([, value]) => value !== '');
  const pairs = query.split('&').map((pair): Entry => {
    const [keyword, value] = splitAt(pair, '=');
    // A plus sign stands for itself, but URL builders write `options=-c+name%3Dvalue`.
    return [keyword, keyword === 'options' ? value.replace(/(?<=-c)\+|\+(?=-)/g, ' ') : value];
  });
  return [...given, ...pairs].map(([keyword, value]) => [percentDecode(keyword), percentDecode(value)]);
}

function parsePairs(text: string): Entry[] {
  if (text.replace(pairPattern, '') !== '') throw malformed();
  return [...text.matchAll(pairPattern)].map(([, key, quoted, bare]) => [
    key,
    (quoted ?? bare).replace(/\\(.)/gs, '$1'),
  ]);
}

/** Also takes the two forms that only `pg` has: `socket:/directory?db=name` and `/directory name`. @throws TypeError */
export function parseConnectionString(text: string): Parameters {
  if (text.startsWith('/')) return { host: text.split(' ')[0], dbname: text.split(' ')[1] };
  const socket = /^socket:(?:\/\/([^/]*@)?[^/]*)?(\/[^?]*)\??(.*)$/s.exec(text);
  if (socket !== null) {
    const [, credentials = '', directory, query] = socket;
    return parseConnectionString(`postgres://${credentials}/?host=${directory}&${query.replace(/\bdb=/, 'dbname=')}`);
  }
  // A secret that was made from a file often ends with a line break.
  const url = urlPattern.exec(text.replace(/[\r\n]+$/, ''));
  return Object.fromEntries(url === null ? parsePairs(text) : parseUrl(url));
}

/** A container's user may have no entry in the password database. */
function systemUser(): { readonly username?: string | undefined; readonly homedir?: string } {
  try {
    return userInfo();
  } catch {
    return { username: process.env['USER'] };
  }
}

export function inHome(path: string): string {
  return join(process.env['HOME'] || systemUser().homedir || '/', path);
}

function readService(name: string): Parameters {
  const { PGSERVICEFILE, PGSYSCONFDIR } = process.env;
  const directories = PGSYSCONFDIR ? [PGSYSCONFDIR] : ['/etc/postgresql-common', '/etc/sysconfig/pgsql', '/etc'];
  const paths = [PGSERVICEFILE || inHome('.pg_service.conf'), ...directories.map((at) => join(at, 'pg_service.conf'))];
  for (const path of paths.filter((each) => existsSync(each))) {
    const sections = readFileSync(path, 'utf8').split(/^\s*\[/m);
    const section = sections.slice(1).find((text) => text.startsWith(`${name}]`));
    if (section === undefined) continue;
    const lines = section.split('\n').map((line) => splitAt(line.trim(), '='));
    // The first value of a keyword counts.
    return Object.fromEntries(lines.reverse());
  }
  throw new Error(`the service "${name}" is not defined in ${paths[0]}`);
}

/** Adds what the string leaves open. It reads files, so call it for each connection. */
export function withDefaults(given: Parameters): Parameters {
  const variableOf = (keyword: string): string =>
    irregularVariables[keyword] ?? `PG${keyword.replaceAll('_', '').toUpperCase()}`;
  const variables = Object.fromEntries(keywordsWithVariable.map((key) => [key, process.env[variableOf(key)]]));
  const service = given['service'] ?? variables['service'];
  // The older ways to ask for TLS. `1` and `0` are those of `pg`, and some drivers give `ssl` a mode.
  const modes: Parameters = { true: 'require', false: 'disable', 1: 'verify-full', 0: 'disable' };
  const sslmode = given['requiressl'] === '1' ? 'require' : (modes[given['ssl'] ?? ''] ?? given['ssl']);
  const all: Parameters = {
    ...variables,
    ...(process.env['PGREQUIRESSL'] === '1' && !variables['sslmode'] && { sslmode: 'require' }),
    ...(service && readService(service)),
    ...given,
    ...(sslmode && !given['sslmode'] && { sslmode }),
  };
  const user = all['user'] || systemUser().username;
  return { user, dbname: user, ...Object.fromEntries(Object.entries(all).filter(([, value]) => value)) };
}

/** @throws Error if the parameter is set to none of `values`. */
export function choiceOf(parameters: Parameters, keyword: string, values: readonly string[]): string | undefined {
  const value = parameters[keyword];
  if (value === undefined || values.includes(value)) return value;
  throw new Error(`${keyword} must be one of ${values.join(', ')}`);
}
