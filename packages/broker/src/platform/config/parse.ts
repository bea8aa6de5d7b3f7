/**
 * Turns the command line and the environment into one frozen configuration.
 *
 * The first source that names an option decides: flag, then its LANEMQ_* variable, then its alias, then the default. An
 * empty variable counts as not set. A value that may be secret comes from a file or a variable. All errors are reported
 * together, not one per start.
 */

import { existsSync, readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { closestName, limits } from '@lanemq/protocol';
import { dataVariableIn, dataVariables } from './data-variables.ts';
import { cleanEnvironment, type Environment } from './environment.ts';
import { isLoopback } from './loopback.ts';
import { bufferDefaults } from './memory-limit.ts';
import { type BrokerConfig, type OptionFacts, type OptionName, optionTable } from './option-table.ts';
import { queenVariableErrors, queenVariableWarnings } from './queen-variables.ts';
import { redactCredentials } from './redact.ts';
import { decodeText, EncodingError } from './text-input.ts';
import { tierErrors } from './tier-options.ts';
import { authenticationErrors, secretLengthMin, unknownVariables } from './unsafe-settings.ts';
import { type GivenValue, parseValue } from './values.ts';

export type ParsedConfig =
  | {
      readonly ok: true;
      readonly config: BrokerConfig;
      /** Options that were set, with their source, for the start-up log. Never contains a secret. */
      readonly sources: readonly string[];
      /** Remarks about valid options, for the start-up log. */
      readonly warnings: readonly string[];
    }
  | { readonly ok: false; readonly errors: readonly string[] };

/** `[name, facts]` of all options, in the order of the table. */
export const optionRows = Object.entries(optionTable) as readonly [OptionName, OptionFacts][];

interface Given {
  readonly source: string;
  readonly text: string;
}

const flagNames = optionRows.map(([, { flag }]) => flag);

function readFlags(args: readonly string[], errors: string[]): Map<OptionName, Given> {
  const options = Object.fromEntries(flagNames.map((flag) => [flag.slice(2), { type: 'string' as const }]));
  const given = new Map<OptionName, Given>();
  // The value of an unknown option is no second mistake, and may be a secret.
  let unknownValueIndex = -1;
  let lastIndex = -1;
  for (const token of parseArgs({ args: [...args], options, strict: false, tokens: true }).tokens) {
    if (token.kind === 'positional' && token.index !== unknownValueIndex)
      errors.push(`unexpected argument ${JSON.stringify(redactCredentials(token.value))}`);
    if (token.kind !== 'option') continue;
    const { index, inlineValue } = token;
    // `parseArgs` reads `-auth` as four options, and takes the next option for a missing value.
    const [flag] = args[index].split('=');
    const value = !inlineValue && token.value?.startsWith('--') ? undefined : token.value;
    if (index === lastIndex) continue;
    lastIndex = index;
    const name = optionRows[flagNames.indexOf(flag)]?.[0];
    if (name === undefined) {
      errors.push(unknownFlagError(flag));
      if (value === undefined) unknownValueIndex = index + 1;
    } else if (value === undefined) errors.push(`${flag} needs a value`);
    else if (given.has(name)) errors.push(`${flag} is given twice`);
    else given.set(name, { source: flag, text: value });
  }
  return given;
}

function unknownFlagError(flag: string): string {
  const secret = optionRows.find(([, facts]) => isInFile(facts) && facts.flag === `${flag}-file`)?.[1];
  if (secret !== undefined)
    return `${flag} is refused, because other users can see a command line: use ${secret.flag} or ${secret.variable}`;
  const hint = closestName(flag, flagNames);
  return `unknown option ${flag}${hint === undefined ? '' : `; did you mean ${hint}?`}`;
}

/** True for options whose flag names a file that holds the value. */
export function isInFile({ kind }: OptionFacts): boolean {
  return kind === 'key' || kind === 'content';
}

function readVariable(facts: OptionFacts, environment: Environment): Given | undefined {
  for (const source of [facts.variable, facts.alias]) {
    if (source === undefined) continue;
    const text = environment[source];
    if (text !== undefined && text !== '') return { source, text };
  }
  return undefined;
}

/** The name of the variable that names a file, for options whose value is in one. */
export function fileVariable({ variable }: OptionFacts): string {
  return `${variable}_FILE`;
}

/** The content of the file that the flag or its variable names; undefined when none is named or it cannot be read. */
function readFromFile(
  facts: OptionFacts,
  flag: Given | undefined,
  environment: Environment,
  errors: string[],
): Given | undefined {
  const source = flag?.source ?? fileVariable(facts);
  const path = flag?.text ?? environment[source];
  if (path === undefined || path === '') return undefined;
  try {
    return { source, text: decodeText(readFileSync(path)).trim() };
  } catch (error) {
    if (error instanceof EncodingError) {
      errors.push(`${source}: ${error.message}`);
      return undefined;
    }
    // Without the path: somebody may have given the secret itself.
    errors.push(`${source} must name a file that can be read (${(error as NodeJS.ErrnoException).code})`);
    return undefined;
  }
}

/** The start of a path. One random base64 secret in 40,000 matches too, and can be given in a file. */
const pathLike = /^(\.{1,2}|~|\/[a-z]{3,})\//;

/** Reads a secret from its variable. A path given there by mistake would become a secret that anyone can guess. */
function readSecretVariable(facts: OptionFacts, environment: Environment, errors: string[]): Given | undefined {
  const given = readVariable(facts, environment);
  if (given === undefined) return undefined;
  const advice = `but must hold the value itself: give a path in ${fileVariable(facts)} or with ${facts.flag}`;
  if (existsSync(given.text.trim())) {
    errors.push(`${given.source} names an existing file, ${advice}`);
    return undefined;
  }
  if (pathLike.test(given.text)) errors.push(`${given.source} looks like a path, ${advice}`);
  return given;
}

/** Names of all variables that may hold a secret. */
export const secretVariables: readonly string[] = optionRows
  .filter(([, facts]) => isInFile(facts))
  .flatMap(([, { variable, alias }]) => [variable, ...(alias === undefined ? [] : [alias])]);

const variableNames = optionRows.flatMap(([, facts]) =>
  isInFile(facts) ? [facts.variable, fileVariable(facts)] : [facts.variable],
);

/** Applications use these names for their own keys, and whoever has such a key must not get access to the broker. */
const sharedKeyVariables: readonly string[] = [
  optionTable.jwtSecret,
  optionTable.jwtPublicKey,
  optionTable.jwtKeySetUrl,
].map(({ alias }) => alias);

/** The variables that are meant for the broker. Those of JWT keys without our prefix are only with `--compat queen`. */
function brokerEnvironment(environment: Environment, compatFlag: Given | undefined): Environment {
  const given = compatFlag ?? readVariable(optionTable.compat, environment);
  const compat = given && parseValue(optionTable.compat, given.source, given.text);
  if (compat?.ok && compat.value === 'queen') return environment;
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !sharedKeyVariables.includes(name)));
}

function checkPair(config: Partial<BrokerConfig>, first: OptionName, second: OptionName, errors: string[]): void {
  if ((config[first] === null) !== (config[second] === null))
    errors.push(`${optionTable[first].flag} and ${optionTable[second].flag} must be set together`);
}

/** Refuses values that are valid alone but contradict each other. */
function crossCheck(config: BrokerConfig, errors: string[]): void {
  if (config.diskFreeShare > config.diskFullShare) {
    errors.push(
      `${optionTable.diskFreeShare.flag} (${config.diskFreeShare}) must not be above ` +
        `${optionTable.diskFullShare.flag} (${config.diskFullShare})`,
    );
  }
  checkPair(config, 'tlsCertificate', 'tlsKey', errors);
  checkPair(config, 'tlsPeerCertificate', 'tlsPeerKey', errors);
  if (config.tlsClientAuthorities !== null && config.tlsCertificate === null) {
    errors.push(`${optionTable.tlsClientAuthorities.flag} needs ${optionTable.tlsCertificate.flag}`);
  }
  const needsCertificate = config.tlsClientAuthorities !== null && config.tlsClientCertificates === 'required';
  const { jwtKeySetUrl } = config;
  if (jwtKeySetUrl !== '' && !(/^https?:/i.test(jwtKeySetUrl) && URL.canParse(jwtKeySetUrl))) {
    errors.push(`${optionTable.jwtKeySetUrl.flag} must be a URL that starts with https:// or http://`);
  } else if (/^https?:\/\/[^/?#]*@/i.test(jwtKeySetUrl)) {
    errors.push(`${optionTable.jwtKeySetUrl.flag} must not contain a user name or password`);
  }
  if (config.traceUrl !== '' && !/^https?:\/\/\S*\{traceId\}\S*$/i.test(config.traceUrl)) {
    errors.push(
      `${optionTable.traceUrl.flag} must be an address with {traceId} in it, such as https://traces.example.com/trace/{traceId}`,
    );
  }
  checkCluster(config, errors);
  if (!isLoopback(config.host) && !needsCertificate && config.auth === 'off' && config.openAccess === 'refused') {
    errors.push(
      `${optionTable.host.flag} ${config.host} accepts remote connections, but authentication is off: enable it ` +
        `with ${optionTable.auth.flag} tokens, or give anyone who can reach the port full access with ` +
        `${optionTable.openAccess.flag} allowed`,
    );
  }
}

/** The options that `cluster create` shares with `serve`. */
export const natsOptions = [
  'cluster',
  'clusterName',
  'clusterCredentials',
  'clusterTlsAuthorities',
  'clusterTlsCertificate',
  'clusterTlsKey',
  'clusterTlsFirst',
  'clusterDomain',
  'clusterInboxPrefix',
] as const;

export type NatsConfig = Pick<BrokerConfig, (typeof natsOptions)[number]>;

/** Reads the NATS options and the number of shards as `parseConfig` does. Adds mistakes to `errors`. */
export function parseNatsConfig(
  flagText: (flag: string) => string | undefined,
  variables: Environment,
  errors: string[],
): NatsConfig & { readonly shards: number | null } {
  const environment = cleanEnvironment(variables);
  const values: Record<string, GivenValue | null> = {};
  for (const name of [...natsOptions, 'shards'] as const) {
    const facts: OptionFacts = optionTable[name];
    values[name] = name === 'shards' ? null : facts.default;
    const text = flagText(facts.flag);
    const given = text ? { source: facts.flag, text } : readVariable(facts, environment);
    if (given === undefined) continue;
    const parsed = parseValue(facts, given.source, given.text);
    if (parsed.ok) values[name] = parsed.value;
    else errors.push(parsed.message);
  }
  const config = values as ReturnType<typeof parseNatsConfig>;
  const { flag, variable } = optionTable.cluster;
  if (errors.length === 0 && config.cluster.length === 0) errors.push(`${flag} or ${variable} is required`);
  checkNats(config, errors);
  return config;
}

function checkNats(config: NatsConfig, errors: string[]): void {
  const { clusterName, clusterDomain, clusterInboxPrefix } = optionTable;
  if (!/^[\w-]{1,64}$/.test(config.clusterName))
    errors.push(`${clusterName.flag} must have 1 to 64 letters, digits, - or _`);
  if (/[\s.*>]/.test(config.clusterDomain)) errors.push(`${clusterDomain.flag} must not contain spaces, dots, * or >`);
  if (!/^[^\s.*>]+(\.[^\s.*>]+)*$/.test(config.clusterInboxPrefix))
    errors.push(`${clusterInboxPrefix.flag} must be a NATS subject without wildcards, such as _INBOX_lanemq`);
  checkPair(config, 'clusterTlsCertificate', 'clusterTlsKey', errors);
}

/** Refuses a cluster that lacks something, or that nobody could reach. */
function checkCluster(config: BrokerConfig, errors: string[]): void {
  if (config.cluster.length === 0) return;
  const { cluster, advertise, clusterToken } = optionTable;
  checkNats(config, errors);
  const scheme = config.tlsCertificate === null ? 'http' : 'https';
  if (config.advertise === '')
    errors.push(`${cluster.flag} needs ${advertise.flag}: the address at which the other brokers reach this one`);
  else if (!/^https?:\/\/[^\s/?#@]+\/?$/i.test(config.advertise) || !URL.canParse(config.advertise))
    errors.push(`${advertise.flag} must be an address without a path, such as ${scheme}://a.example:6632`);
  if (config.clusterToken === '')
    errors.push(
      `${cluster.flag} needs a shared secret: ${clusterToken.variable}, or a file named by ${clusterToken.flag}`,
    );
  else if (config.clusterToken.length < secretLengthMin || !/^[!-~]+$/.test(config.clusterToken))
    errors.push(
      `the cluster secret must have at least ${secretLengthMin} ASCII characters and no spaces; generate one ` +
        'with `openssl rand -hex 32`',
    );
}

/**
 * Reads the options of `lanemq serve`.
 *
 * @param args arguments after the command; `--name value` or `--name=value`
 * @param variables the variables of the process
 * @param detectedMemoryBytes the memory limit unless an option sets one
 */
export function parseConfig(
  args: readonly string[],
  variables: Environment,
  detectedMemoryBytes = Number.POSITIVE_INFINITY,
): ParsedConfig {
  const errors: string[] = [];
  const warnings: string[] = [];
  const flags = readFlags(args, errors);
  const environment = brokerEnvironment(cleanEnvironment(variables), flags.get('compat'));
  errors.push(...unknownVariables(environment, [...variableNames, ...dataVariables]));
  const dataVariable = flags.has('dataFolder') ? undefined : dataVariableIn(environment, errors);
  const values: Record<string, GivenValue | null> = {};
  const sources: string[] = [];
  const explicit = new Set<OptionName>();
  for (const [name, facts] of optionRows) {
    values[name] = facts.default;
    const flag = flags.get(name);
    const inFile = isInFile(facts) ? readFromFile(facts, flag, environment, errors) : undefined;
    const given = isInFile(facts)
      ? (inFile ?? readSecretVariable(facts, environment, errors))
      : (flag ??
        readVariable(
          name === 'dataFolder' && dataVariable ? { ...facts, variable: dataVariable } : facts,
          environment,
        ));
    if (given === undefined) continue;
    const parsed = parseValue(facts, given.source, given.text);
    if (!parsed.ok) {
      errors.push(parsed.message);
      continue;
    }
    if (given !== inFile && /^(["']).*\1$/s.test(given.text))
      errors.push(`the quotes in ${given.source} would be part of its value, as with docker --env-file: remove them`);
    values[name] = parsed.value;
    explicit.add(name);
    const isHidden = isInFile(facts) || name === 'clusterCredentials';
    const shown = given.text.includes('://') ? redactCredentials(given.text) : given.text;
    sources.push(isHidden ? `${name} from ${given.source}` : `${name} ${shown} from ${given.source}`);
  }
  const rawFolder = variables[optionTable.dataFolder.variable];
  if (!flags.has('dataFolder') && rawFolder?.endsWith('\r') && existsSync(rawFolder)) {
    // Earlier releases kept the carriage return, so this directory may hold the data.
    values['dataFolder'] = rawFolder;
    warnings.push(
      `using the existing data directory ${JSON.stringify(rawFolder)}, whose name ends in a carriage return: stop the broker and rename it`,
    );
  }
  const { memoryLimitBytes, shards } = values as Pick<BrokerConfig, OptionName>;
  for (const [name, bytes] of bufferDefaults(memoryLimitBytes || detectedMemoryBytes, shards)) {
    if (explicit.has(name) || values[name] === bytes) continue;
    values[name] = bytes;
    sources.push(`${name} ${bytes} from the memory limit`);
  }
  // The parser of each row made the value, so the values have the types of the table.
  const chosen = explicit.has('defaultSubscriptionMode') && { isSubscriptionModeSet: true };
  const config = Object.freeze({ ...values, ...chosen }) as BrokerConfig;
  if (errors.length === 0) {
    crossCheck(config, errors);
    errors.push(...tierErrors(config, explicit));
  }
  if (errors.length === 0) errors.push(...authenticationErrors(config, explicit, environment));
  if (errors.length === 0 && config.compat === 'queen') {
    errors.push(...queenVariableErrors(config, environment));
    warnings.push(
      ...queenVariableWarnings(environment, [...dataVariables, ...optionRows.map(([, { alias }]) => alias)]),
    );
  }
  if (errors.length > 0) return { ok: false, errors };
  const unused = sharedKeyVariables.find((name) => variables[name] && !environment[name]);
  if (
    unused !== undefined &&
    config.auth !== 'off' &&
    config.jwtSecret + config.jwtPublicKey + config.jwtKeySetUrl === ''
  )
    warnings.push(`${unused} is read only with --compat queen: to accept its JWTs, set LANEMQ_${unused}`);
  if (config.eraseWithinMs > 0 && config.eraseWithinMs < limits.erasurePeriodMsMin) {
    warnings.push(
      `${optionTable.eraseWithinMs.flag} ${config.eraseWithinMs} cannot be met: erasure takes up to two minutes`,
    );
  }
  return { ok: true, config, sources, warnings };
}
