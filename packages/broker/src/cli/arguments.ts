/** Arguments of the commands other than `serve`, whose options have a table of their own. */

import { parseArgs } from 'node:util';
import { closestName, parseBoolean } from '@lanemq/protocol';
import { oneLine, redactCredentials } from '../platform/config/mod.ts';
import { type ExitCode, exitCode, type Terminal } from './terminal.ts';

/** What a flag or an operand names on the broker: the shell completes it. */
export type Subject = 'queue' | 'group' | 'lane';

export interface FlagFacts {
  readonly flag: string;
  /** One letter, for `-o`. */
  readonly short?: string;
  /** Name of the flag's value in the help text; undefined = the flag takes none. */
  readonly value?: string;
  readonly required?: boolean;
  /** True: the flag may be given several times, each a line of the value. */
  readonly repeats?: boolean;
  /** True: a second value is an error. By default, the last value wins. */
  readonly isSingle?: boolean;
  /** True: the flag may stand alone, and takes a value only behind an equals sign. */
  readonly isBareAllowed?: boolean;
  readonly completes?: Subject;
  readonly meaning: string;
}

/** An argument that is named by its place. */
export interface OperandFacts {
  readonly name: string;
  readonly required?: boolean;
  /** True for the last one: it takes all that follow, one in a line of the value. */
  readonly repeats?: boolean;
  readonly completes?: Subject;
  readonly meaning: string;
}

/** Values by flag (`--name`) and by name of the operand. A flag without a value has ''. */
export type Values = ReadonlyMap<string, string>;

export type ReadFlags =
  { readonly ok: true; readonly values: Values } | { readonly ok: false; readonly errors: readonly string[] };

function flagFault(written: string, flags: readonly FlagFacts[]): string {
  const hint = closestName(
    written,
    flags.map(({ flag }) => flag),
  );
  return `unknown option ${written}${hint === undefined ? '' : `; did you mean ${hint}?`}`;
}

/** An empty shell variable without quotes vanishes, and the next flag would be taken as the value. */
function isFlag(text: string, flags: readonly FlagFacts[]): boolean {
  return flags.some(({ flag }) => text === flag || text.startsWith(`${flag}=`));
}

/** Applies `--flag`, `--flag=true` or `--flag=off`. Returns the errors. */
function readSwitch(flag: string, text: string | undefined, values: Map<string, string>): string[] {
  const isOn = parseBoolean(text ?? 'true');
  if (isOn) values.set(flag, '');
  else values.delete(flag);
  return isOn === undefined ? [`${flag} takes no value other than true or false`] : [];
}

/** Reads flags (`--name value`, `--name=value`, bare `--name`) and operands, in any order. */
export function readFlags(
  args: readonly string[],
  flags: readonly FlagFacts[],
  operands: readonly OperandFacts[] = [],
): ReadFlags {
  const options = Object.fromEntries(
    flags.map(({ flag, short, value, isBareAllowed }) => {
      const type = value === undefined || isBareAllowed === true ? ('boolean' as const) : ('string' as const);
      return [flag.slice(2), short === undefined ? { type } : { type, short }];
    }),
  );
  const { tokens } = parseArgs({ args: [...args], options, strict: false, allowPositionals: true, tokens: true });
  const values = new Map<string, string>();
  const errors: string[] = [];
  let place = 0;
  for (const token of tokens) {
    if (token.kind === 'option') {
      const facts = flags.find(({ flag }) => flag === `--${token.name}`);
      const { value = '' } = token;
      if (facts === undefined) errors.push(flagFault(token.rawName, flags));
      else if (facts.value === undefined) errors.push(...readSwitch(facts.flag, token.value, values));
      else if (
        (value === '' && facts.isBareAllowed !== true) ||
        (token.inlineValue === false && isFlag(value, flags))
      ) {
        errors.push(`${facts.flag} needs a value: ${facts.value}`);
      } else if (facts.isSingle && values.has(facts.flag)) errors.push(`${facts.flag} can be given only once`);
      else if (facts.repeats && values.has(facts.flag)) values.set(facts.flag, `${values.get(facts.flag)}\n${value}`);
      else values.set(facts.flag, value);
    } else if (token.kind === 'positional') {
      const facts = operands[Math.min(place++, operands.length - 1)];
      const earlier = facts === undefined ? undefined : values.get(facts.name);
      if (facts === undefined || (earlier !== undefined && facts.repeats !== true)) {
        errors.push(`unexpected argument ${redactCredentials(token.value)}`);
      } else values.set(facts.name, earlier === undefined ? token.value : `${earlier}\n${token.value}`);
    }
  }
  if (errors.length === 0) errors.push(...missing(values, flags, operands));
  return errors.length > 0 ? { ok: false, errors } : { ok: true, values };
}

function missing(values: Values, flags: readonly FlagFacts[], operands: readonly OperandFacts[]): string[] {
  return [
    ...operands.filter(({ name, required }) => required === true && !values.get(name)).map(({ name }) => `<${name}>`),
    ...flags
      .filter(({ flag, required }) => required === true && !values.has(flag))
      .map(({ flag, value }) => `${flag} <${value}>`),
  ].map((what) => `${what} is required`);
}

/** Prints the errors of a command line. */
export function usage(command: string, errors: readonly string[], terminal: Terminal): ExitCode {
  for (const error of errors) terminal.err(`lanemq ${command}: ${oneLine(error)}`);
  terminal.err(`Run \`lanemq ${command} --help\` for the options.`);
  return exitCode.usage;
}

/** A flag as a user writes it: `-o, --output <format>`. */
export function flagText({ flag, short, value, isBareAllowed }: FlagFacts): string {
  const name = short === undefined ? flag : `-${short}, ${flag}`;
  if (value === undefined) return name;
  return isBareAllowed === true ? `${name}[=${value}]` : `${name} <${value}>`;
}

export function meaningText({ required, meaning }: FlagFacts): string {
  return required === true ? `Required. ${meaning}` : meaning;
}

/** One line per flag. */
export function flagsHelp(flags: readonly FlagFacts[]): string {
  const width = Math.max(16, ...flags.map((facts) => flagText(facts).length)) + 2;
  return flags.map((facts) => `  ${flagText(facts).padEnd(width)}${meaningText(facts)}`).join('\n');
}

/** Operands as they stand in the usage line: `<queue> [lane]`. */
export function operandsText(operands: readonly OperandFacts[]): string {
  return operands
    .map(({ name, required, repeats }) => {
      const text = repeats === true ? `${name}…` : name;
      return required === true ? ` <${text}>` : ` [${text}]`;
    })
    .join('');
}
