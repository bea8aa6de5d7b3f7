/** Log of events that no call reports: a handler that threw, a lost lease, an unreachable address. */
import { counted, fieldsText, parseBoolean } from '@lanemq/protocol';
import { LaneError } from './errors.ts';
import { environmentVariable } from './host.ts';

/** Receives the log of a client. */
export interface Logger {
  /** Information. */
  info(entry: unknown): void;
  /** A failure that is tried again. */
  warn(entry: unknown): void;
  /** A final failure. */
  error(entry: unknown): void;
  /** Default: `info`. */
  debug?(entry: unknown): void;
}

type Level = 'warn' | 'error';

/** Details of an entry. Entries of one event are counted apart by `queue` and `group`. */
export interface LogFacts {
  readonly queue?: string;
  readonly group?: string | null;
  readonly [fact: string]: unknown;
}

/** Logs nothing. */
export const silent: Logger = { info: () => {}, warn: () => {}, error: () => {} };

/** The console when the variable `QUEEN_CLIENT_LOG` is `true`, else no log: programs for `queen-mq` expect this. */
export function quietLogger(): Logger {
  return parseBoolean(environmentVariable('QUEEN_CLIENT_LOG') ?? '') === true ? console : silent;
}

/** The options of a client that concern its log. */
interface LogOptions {
  /** undefined: the default logger. Null silences `LaneClient`, and is the default of `Queen`. */
  readonly logger: Logger | null | undefined;
  readonly structuredLogs: boolean;
}

/** The log that a client writes. `isOutspoken`: see conventions.ts. */
export function logOf({ logger, structuredLogs }: LogOptions, isOutspoken: boolean): Log {
  const given = logger ?? (logger === null && isOutspoken ? silent : undefined);
  return new Log(given, structuredLogs, isOutspoken ? console : quietLogger(), !isOutspoken);
}

const windowMillis = 10_000;
const linesPerWindow = 5;
const kindsMax = 1000;

interface LogWindow {
  readonly endsAtMs: number;
  lines: number;
  /** Lines that were dropped. */
  hidden: number;
}

export class Log {
  /** See `refuseMistake`. */
  readonly toleratesMistakes: boolean;
  readonly #logger: Logger;
  readonly #warned = new Set<string>();
  readonly #structured: boolean;
  /** null: the program's own logger gets every line. */
  readonly #windows: Map<string, LogWindow> | null;

  /**
   * @param logger the program's logger; undefined: `otherwise`, which gets 5 lines of a kind in 10 s and a count of the
   * rest.
   * @throws LaneError `bad_argument` when the logger lacks one of its methods.
   */
  constructor(logger: Logger | undefined, structured: boolean, otherwise: Logger, toleratesMistakes = false) {
    for (const level of ['info', 'warn', 'error'] as const) {
      if (logger === undefined || typeof logger[level] === 'function') continue;
      throw new LaneError({ code: 'bad_argument', message: `the logger has no method ${level}` });
    }
    this.#logger = logger ?? otherwise;
    this.#windows = logger === undefined ? new Map() : null;
    this.#structured = structured;
    this.toleratesMistakes = toleratesMistakes;
  }

  /** `event` names the kind of entry for programs; `text` describes the entry to people, in one line. */
  warn(event: string, text: string, facts: LogFacts): void {
    this.#write('warn', event, text, facts);
  }

  /** For a mistake in the application's code, which would recur with each call. */
  warnOnce(event: string, text: string, facts: LogFacts = {}): void {
    if (this.#warned.has(text) || this.#warned.size >= kindsMax) return;
    this.#warned.add(text);
    this.warn(event, text, facts);
  }

  /** A warning about lost data. Without a logger of the application, it reaches the console even from `Queen`. */
  alert(event: string, text: string): void {
    if (this.#windows === null || this.#logger !== silent) this.warn(event, text, {});
    else new Log(undefined, this.#structured, console).warn(event, text, {});
  }

  error(event: string, text: string, facts: LogFacts): void {
    this.#write('error', event, text, facts);
  }

  #write(level: Level, event: string, text: string, facts: LogFacts): void {
    const suffix = this.#windows === null ? '' : this.#suffix(this.#windows, `${event} ${facts.queue} ${facts.group}`);
    if (suffix === null) return;
    const line = `lanemq: ${text}${suffix}`.replace(/\s*\n\s*/g, ' ').replace(/[\p{Cc}\u2028\u2029]/gu, escaped);
    this.#logger[level](this.#structured ? { event, message: line, ...facts } : line);
  }

  /** Text appended to the next line of a kind; null: the kind has reached its limit, and the line is dropped. */
  #suffix(windows: Map<string, LogWindow>, kind: string): string | null {
    const nowMs = performance.now();
    const window = windows.get(kind);
    if (window === undefined || nowMs >= window.endsAtMs) {
      const hidden = window?.hidden ?? 0;
      // Kinds contain names of queues, and there may be very many of those.
      if (window === undefined && windows.size >= kindsMax) windows.clear();
      windows.set(kind, { endsAtMs: nowMs + windowMillis, lines: 1, hidden: 0 });
      return hidden === 0 ? '' : ` (${counted(hidden, 'similar message')} suppressed)`;
    }
    window.lines += 1;
    if (window.lines <= linesPerWindow)
      return window.lines < linesPerWindow ? '' : ' (similar messages are suppressed for 10 s)';
    window.hidden += 1;
    return null;
  }
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Why a call failed, without the request: log lines name who made the call. */
export function reasonText(error: LaneError): string {
  const isBroken = error.code === 'network' && error.cause !== undefined && !(error.cause instanceof LaneError);
  return isBroken ? networkReason(error.cause) : error.message;
}

/** Text of what `fetch` threw because there was no answer. */
export function networkReason(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  return errorText(cause instanceof Error ? cause : error);
}

/** Most nested causes, and most errors of an AggregateError, in a text. */
const causeDepthMax = 5;
const innerErrorsMax = 3;

interface ErrorFacts {
  readonly message?: unknown;
  readonly name?: unknown;
  readonly code?: unknown;
  readonly errors?: unknown;
  readonly cause?: unknown;
}

/**
 * Text of any thrown value with its causes: `fetch failed: connect ECONNREFUSED 127.0.0.1:5432`. Name and code replace
 * a missing message. Never empty.
 */
export function errorText(error: unknown, depth = causeDepthMax): string {
  if (typeof error !== 'object' || error === null) return String(error).trim() || 'an empty string was thrown';
  const { message, name, code, errors, cause } = error as ErrorFacts;
  // `using` throws this if a cleanup fails after the body has. Its own message says nothing.
  if (name === 'SuppressedError' && 'suppressed' in error && 'error' in error && depth > 0)
    return `${errorText(error.suppressed, depth - 1)}; then, during cleanup: ${errorText(error.error, depth - 1)}`;
  const said = typeof message === 'string' ? message.trim() : '';
  const label = (): string => (name === undefined ? fieldsText(error) : [name, code].filter(Boolean).join(' '));
  let text = said || label() || String(code ?? 'an object without a message was thrown');
  // The message of a LaneError contains its cause already.
  if (depth === 0 || error instanceof LaneError) return text;
  if (Array.isArray(errors) && errors.length > 0) {
    const inner = errors.slice(0, innerErrorsMax).map((each) => errorText(each, depth - 1));
    if (errors.length > innerErrorsMax) inner.push(`${errors.length - innerErrorsMax} more`);
    text += ` (${inner.join('; ')})`;
  }
  if (cause === undefined || cause === null) return text;
  const causeText = errorText(cause, depth - 1);
  return text.includes(causeText) ? text : `${text}: ${causeText}`;
}
