/** Refuses to start a broker that would be less protected than its settings intend. */

import { closestName } from '@lanemq/protocol';
import type { Environment } from './environment.ts';
import { type BrokerConfig, type OptionName, optionTable } from './option-table.ts';

/** A shorter secret could be brute-forced from a token that it has signed. RFC 7518 requires as much for HS256. */
export const secretLengthMin = 32;

/** Variables of the SDKs and the command line, which may share the environment of a broker. */
const callerVariables: readonly string[] = [
  'LANEMQ_URL',
  'LANEMQ_TOKEN',
  'LANEMQ_TOKEN_FILE',
  'LANEMQ_CAUGHT_ERRORS',
  'LANEMQ_COMMAND',
  'LANEMQ_PROFILE',
  'LANEMQ_CLIENT_CA',
  'LANEMQ_CLIENT_CERT',
  'LANEMQ_CLIENT_KEY',
];

/** Errors for the variables that have our prefix and none of the `names`. `LANEMQ_TEST_` is left to tests. */
export function unknownVariables(environment: Environment, names: readonly string[]): string[] {
  return Object.entries(environment).flatMap(([variable, value]) => {
    const isOurs = /^lane_?mq_/i.test(variable) && !variable.startsWith('LANEMQ_TEST_');
    if (!value || !isOurs || names.includes(variable) || callerVariables.includes(variable)) return [];
    const upper = variable.toUpperCase();
    const meant =
      closestName(upper, names, 2) ?? names.find((name) => name.startsWith(upper) || upper.startsWith(name));
    const remedy = meant === undefined ? 'unset it, or give it another prefix' : `write ${meant}, or unset it`;
    return [`the variable ${variable} is not an option: ${remedy}`];
  });
}

/** Why the operator seems to expect authentication; undefined if nothing suggests it. */
function signOfAuthentication(config: BrokerConfig, environment: Environment): string | undefined {
  if (config.jwtSecret + config.jwtPublicKey + config.jwtKeySetUrl !== '') return 'a JWT key is set';
  const { variable, alias } = optionTable.auth;
  // After an unclosed quote, most readers of env files make the following lines part of that value.
  const swallowed = new RegExp(`\\n\\s*(?:export\\s+)?(${variable}|${alias})=`);
  for (const [name, value = ''] of Object.entries(environment)) {
    if (value !== '' && closestName(name.toUpperCase(), [alias], 1) !== undefined) return `${name} is not an option`;
    if (value !== '' && name.startsWith('LANEMQ_JWT_')) return `${name} is set`;
    const setting = swallowed.exec(value)?.[1];
    if (setting !== undefined) return `${setting} is inside the value of ${name}, which probably has an unclosed quote`;
  }
  return undefined;
}

/** @param explicit the options that were given */
export function authenticationErrors(
  config: BrokerConfig,
  explicit: ReadonlySet<OptionName>,
  environment: Environment,
): string[] {
  const { flag } = optionTable.auth;
  const sign = explicit.has('auth') ? undefined : signOfAuthentication(config, environment);
  if (sign !== undefined)
    return [`${sign}, and authentication is off: enable it with ${flag} tokens, or confirm with ${flag} off`];
  if (config.auth === 'off' || config.jwtSecret === '' || Buffer.byteLength(config.jwtSecret) >= secretLengthMin)
    return [];
  return [
    `the JWT secret has fewer than ${secretLengthMin} characters and could be brute-forced: generate one with ` +
      '`openssl rand -hex 32`',
  ];
}
