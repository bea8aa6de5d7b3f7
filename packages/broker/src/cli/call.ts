/** Commands that call a broker: they share flags, the choice of the broker, the printer and the exit codes. */

import { LaneError, type Logger } from '@lanemq/client';
import { errorTable } from '@lanemq/protocol';
import { EncodingError, type Environment, oneLine } from '../platform/config/mod.ts';
import type { FlagFacts, OperandFacts } from './arguments.ts';
import { readFlags, usage } from './arguments.ts';
import { clientTlsAdvice, useClientTls } from './client-tls.ts';
import type { Command } from './command.ts';
import { ExactClient } from './exact-client.ts';
import { parseExactly } from './exact-numbers.ts';
import { count, type OutputFormat, outputFormats, Printer, plainText } from './printer.ts';
import { type Target, targetOf, urlDefault } from './profiles.ts';
import { type ExitCode, exitCode, type Terminal } from './terminal.ts';
import { Given, UsageError } from './values.ts';

/** What a command has to work with. */
export interface Call {
  readonly client: ExactClient;
  readonly target: Target;
  readonly given: Given;
  readonly printer: Printer;
  readonly terminal: Terminal;
  readonly environment: Environment;
}

/** A line of the table for a command that calls a broker. Without a result, `run` has done its work. */
export interface CallFacts extends Pick<Command, 'name' | 'summary' | 'topic'> {
  readonly operands?: readonly OperandFacts[];
  readonly flags?: readonly FlagFacts[];
  readonly details?: string;
  readonly run: (call: Call) => Promise<ExitCode | undefined>;
}

export const outputFlag: FlagFacts = {
  flag: '--output',
  short: 'o',
  value: 'format',
  meaning: `${outputFormats.join(', ')}. Default: table on a terminal, else jsonl.`,
};

const brokerFlags: readonly FlagFacts[] = [
  outputFlag,
  {
    flag: '--url',
    value: 'address',
    meaning: `Broker URL, comma-separated for a cluster. Default: LANEMQ_URL, the profile, then ${urlDefault}.`,
  },
  { flag: '--profile', value: 'name', meaning: 'Profile that supplies the URL and token. Default: LANEMQ_PROFILE.' },
];

export const queueOperand: OperandFacts = { name: 'queue', required: true, completes: 'queue', meaning: 'Queue name.' };
export const laneOperand: OperandFacts = {
  name: 'lane',
  completes: 'lane',
  meaning: 'Lane (partition). Default: all.',
};
export const groupFlag: FlagFacts = {
  flag: '--group',
  value: 'name',
  completes: 'group',
  meaning: 'Consumer group.',
};
export const requiredGroupFlag: FlagFacts = {
  ...groupFlag,
  required: true,
  meaning: 'Consumer group. The name of the default group is __QUEUE_MODE__.',
};
export const limitFlag: FlagFacts = { flag: '--limit', value: 'count', meaning: 'Maximum number of rows.' };

export const startFlag: FlagFacts = {
  flag: '--from',
  value: 'place',
  meaning: 'Start position of a new group: all or new. Required if its queue has messages.',
};

export function startOf(given: Given): 'all' | 'new' | undefined {
  const from = given.text('--from');
  if (from !== undefined && from !== 'all' && from !== 'new') throw new UsageError('--from must be all or new');
  // The default group always starts with the oldest message.
  if (from === 'new') given.refuseWithout('--group', ['--from']);
  return from;
}

/** Flags of commands that destroy something. */
export const destroyFlags: readonly FlagFacts[] = [
  { flag: '--dry-run', meaning: 'Show the effect without changing anything.' },
  {
    flag: '--yes',
    value: 'name',
    isBareAllowed: true,
    meaning: 'Skip confirmation. A protected profile requires the queue name as the value.',
  },
];

export function readFormat(given: Given, terminal: Terminal): OutputFormat {
  const text = given.text('--output') ?? (terminal.columns === null ? 'jsonl' : 'table');
  const format = outputFormats.find((each) => each === text);
  if (format !== undefined) return format;
  throw new UsageError(`--output is ${JSON.stringify(text)}, but must be ${outputFormats.join(', ')}`);
}

export function callCommand({ operands = [], flags = [], details = '', run, ...facts }: CallFacts): Command {
  const allFlags = [...flags, ...brokerFlags];
  return {
    ...facts,
    operands,
    flags: allFlags,
    details,
    run: async ({ args, environment, terminal: raw }) => {
      // Errors quote names and texts from the broker, which must not forge lines.
      const terminal: Terminal = { ...raw, err: (text) => raw.err(oneLine(text)) };
      const read = readFlags(args, allFlags, operands);
      if (!read.ok) return usage(facts.name, read.errors, terminal);
      const given = new Given(read.values, terminal);
      let url = '';
      try {
        const printer = new Printer(terminal, readFormat(given, terminal));
        const target = await targetOf(environment, given.text('--url'), given.text('--profile'));
        url = target.url;
        await useClientTls(environment, terminal.err);
        const client = clientOf(target, undefined, warningsTo(terminal));
        const code = (await run({ client, target, given, printer, terminal, environment })) ?? exitCode.done;
        // Scripts pass --yes whether or not there is something to confirm.
        const unread = code === exitCode.done ? given.unread().filter((name) => name !== '--yes') : [];
        for (const name of unread) terminal.err(`warning: ${name} had no effect`);
        return code;
      } catch (error) {
        if (error instanceof UsageError || error instanceof EncodingError)
          return usage(facts.name, [error.message], terminal);
        if (!(error instanceof LaneError)) throw error;
        const advice =
          adviceOn(error, environment['LANEMQ_TOKEN'] || environment['LANEMQ_TOKEN_FILE']) +
          clientTlsAdvice(error, url, environment);
        terminal.err(`lanemq ${facts.name}: ${plainText(error.message)}${advice}`);
        return exitCodeOf(error);
      }
    },
  };
}

/** Passes on what the broker accepted without effect. Other entries repeat errors that the commands report. */
function warningsTo(terminal: Terminal): Logger {
  const warn = (entry: unknown): void => {
    const { warning } = entry as { readonly warning?: unknown };
    if (typeof warning === 'string') terminal.err(`warning: ${warning}`);
  };
  return { info: () => undefined, warn, error: () => undefined };
}

/** Each call is sent once: a person or a script decides about the next try. */
export function clientOf({ url, token }: Target, timeoutMillis?: number, logger: Logger | null = null): ExactClient {
  return new ExactClient({
    url,
    bearerToken: token,
    retryAttempts: 1,
    retry429: { maxAttempts: 1 },
    logger,
    structuredLogs: true,
    parse: parseExactly,
    handleSignals: false,
    ...(timeoutMillis === undefined ? {} : { timeoutMillis }),
  });
}

function adviceOn({ code, message, request, status, outcomeUnknown }: LaneError, token: string | undefined): string {
  if (code === 'bad_argument' && message.includes('subscriptionMode')) return ' (--from all, or --from new)';
  if (status === 401 && !token) return ': give a token in LANEMQ_TOKEN, or store one with `lanemq profile save`';
  if (code === 'has_readers') return ' (--force)';
  // A pop is the only GET that changes anything.
  const isRead = /^(GET (?!\/api\/v1\/(ephemeral\/)?pop)|POST \S+\/kv\/list)/.test(request ?? '');
  return outcomeUnknown && !isRead ? ' (the request may still have been applied)' : '';
}

/** The exit code for a failed call, by the statuses of the error table. */
export function exitCodeOf({ code, status, retriable }: LaneError): ExitCode {
  if (status === 401 || status === 403) return exitCode.denied;
  // A proxy's 404 does not say that a key or queue is missing.
  const isFromBroker = Object.hasOwn(errorTable, code);
  if (status === 404 || status === 410) return isFromBroker ? exitCode.nothing : exitCode.unavailable;
  if (retriable || code === 'bad_answer' || (code === 'http_error' && status !== 400)) return exitCode.unavailable;
  return status === 400 || code === 'bad_argument' || code === 'bad_where' ? exitCode.usage : exitCode.failed;
}

/** What a command is about to destroy. */
export interface Loss {
  /** What would go, as a sentence without an end: `deleting orders removes 12 messages`. */
  readonly sentence: string;
  /** The counts, as the API gives them. */
  readonly counts: object;
  /** Name to type where a plain yes is too little. */
  readonly name: string;
  /** True: something unread would be lost, so that the name is asked for. */
  readonly isGrave: boolean;
}

/**
 * True when the loss is wanted: by `--yes`, or by an answer on the terminal. With `--dry-run` it is printed, and the result is
 * false.
 *
 * @throws UsageError when nobody can be asked, or the name is not the right one.
 */
export async function isWanted({ given, printer, target, terminal }: Call, loss: Loss): Promise<boolean> {
  const { sentence, counts, name, isGrave } = loss;
  if (given.has('--dry-run')) {
    printer.result(counts, `${sentence}; nothing was changed`);
    return false;
  }
  const yes = given.text('--yes');
  if (yes !== undefined && (yes === name || (yes === '' && !target.protected))) return true;
  if (yes) throw new UsageError(`--yes names ${yes}, but this is about ${name}: nothing was changed`);
  if (target.protected && (yes !== undefined || terminal.ask === null)) {
    throw new UsageError(`the profile is protected: ${sentence}. Add --yes=${name} to do it`);
  }
  if (terminal.ask === null) throw new UsageError(`${sentence}: add --yes to confirm, or --dry-run to preview`);
  terminal.err(plainText(sentence));
  const wanted = isGrave || target.protected ? name : 'yes';
  const answer = await terminal.ask(`Type ${oneLine(wanted)} to continue: `);
  if (answer.trim() === wanted) return true;
  throw new UsageError('confirmation did not match: nothing was changed');
}

/** `12 messages`, or `at least 12 messages`. */
export function countText(total: number, isExact: boolean, noun: string): string {
  return `${isExact ? '' : 'at least '}${count(total, noun)}`;
}

/** True if the output is for people, and the queue has tasks. The token need not be allowed to read the queue. */
export async function showsJobs(
  { client, printer }: Pick<Call, 'client' | 'printer'>,
  queue: string,
): Promise<boolean> {
  if (!printer.isForPeople) return false;
  return (await client.admin.getQueue(queue, { partitionsLimit: 1 }).catch(() => null))?.isTaskQueue === true;
}
