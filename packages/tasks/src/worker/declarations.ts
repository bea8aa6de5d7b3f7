/** Applies the options and cron jobs of a queue at the broker. A worker does not run with other options than it declares. */

import { type LaneClient, LaneError, type QueueConfiguration, type QueueOptionChanges } from '@lanemq/client';
import { isDefaultOption, limits, type QueueOptionName, queueOptionTable } from '@lanemq/protocol';
import { forgetSecondsDefault, separator } from '../tasks/job-format.ts';
import type { Queue } from '../tasks/queue.ts';
import { isLaneError } from '../values/classes.ts';
import type { Crons } from './crons.ts';
import { refusePlainQueue } from './plain-queues.ts';
import type { RunnerContext } from './queue-runner.ts';

type Options = QueueConfiguration['options'];
type Stored = Pick<QueueConfiguration, 'options' | 'setOptions'>;

const dedupSecondsDefault = 3600;
const retentionOptions = ['forgetAfterSeconds', 'retentionSeconds', 'completedRetentionSeconds'];
/** Unless they are set, the broker reports values for these that do not apply to tasks. */
const shownOnly = ['leaseTime', 'retryLimit', 'retryDelay', 'ttl'];
/** An existing queue may be unable to get these. They change only how work is distributed. */
const layoutOptions = ['spread', 'accountSeparator'];

interface Context extends Pick<RunnerContext, 'control' | 'log' | 'stopping'> {
  /** Null in tests. */
  readonly crons: Crons | null;
  /** Repeats a request during an outage. */
  whenAvailable<T>(request: () => Promise<T>): Promise<T>;
}

const isLimit = (option: string): boolean => option.startsWith('max');
const isRefusal = (error: unknown): error is LaneError => isLaneError(error) && [403, 409].includes(error.status);

export class Declarations {
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Applies the declared options, and defaults where the broker has none. Resolves with all options of the queue. */
  async applyOptions(name: string, declared: QueueOptionChanges): Promise<Options> {
    const { control, whenAvailable } = this.#context;
    await whenAvailable(() => refusePlainQueue(control, name, hasDefaults));
    return await this.#applyOptions(name, declared);
  }

  async #applyOptions(name: string, declared: QueueOptionChanges): Promise<Options> {
    const { control, log, whenAvailable } = this.#context;
    const before = Object.keys(declared).some(isLimit) ? await whenAvailable(() => readOptions(control, name)) : null;
    let { options, setOptions = [] } = await this.#require(name, declared);
    for (const limit of (before?.setOptions ?? []).filter(isLimit) as QueueOptionName[]) {
      const [old, current] = [before?.options[limit] ?? 0, options[limit] ?? 0];
      if (limit in declared && old !== current)
        log('warn', `queue ${name} had ${limit}=${old}, and this worker has set its declared ${limit}=${current}`);
    }
    const isSet = (option: string): boolean => setOptions.includes(option) || option in declared;
    // Keys have a window of their own, which `forgetAfterSeconds` only shortens.
    const [forget, window] = [Number(declared.forgetAfterSeconds), options.dedupWindowSeconds];
    if (forget > window && window >= dedupSecondsDefault && !('dedupWindowSeconds' in declared))
      ({ options } = await this.#require(name, { dedupWindowSeconds: forget }));
    if (!retentionOptions.some(isSet)) {
      const defaults = { forgetAfterSeconds: forgetSecondsDefault };
      // One command then gives the queue all that it lacks.
      const lacked = { ...defaults, ...(canGetAccounts({ options, setOptions }) && { accountSeparator: separator }) };
      options =
        (await this.#applyDefault(name, lacked, () => control.queue(name).configure(defaults)))?.options ?? options;
    }
    const retryLimit = isSet('retryLimit')
      ? options.retryLimit
      : options.retrySchedule?.length || limits.backoffRetriesMax;
    return { ...options, retryLimit };
  }

  async applyAccountsAndCrons(queue: Queue, current: string | undefined): Promise<void> {
    const { control, crons, log, whenAvailable } = this.#context;
    const accounts = `the fair shares of accounts in queue ${queue.name}`;
    const apply = (): Promise<string> => applyAccounts(control, queue.name);
    const found = current || (await this.#applyDefault(queue.name, { accountSeparator: separator }, apply));
    if ((found ?? separator) !== separator)
      log('warn', `${accounts} are off, since its accountSeparator is not '${separator}'`);
    if (crons !== null) await whenAvailable(() => crons.schedule(queue));
  }

  /** `queue` is undefined for a queue of failure handlers that the app does not declare. */
  async restore(name: string, queue: Queue | undefined): Promise<void> {
    this.#context.log('warn', `queue ${name} was deleted and created again, so the worker applies its options again`);
    const options = await this.#applyOptions(name, queue?.options ?? {});
    if (queue !== undefined) await this.applyAccountsAndCrons(queue, options.accountSeparator);
  }

  /** If the broker refuses to set these options, it must have them already. */
  async #require(name: string, declared: QueueOptionChanges): Promise<Stored> {
    const { control, log, whenAvailable } = this.#context;
    const configure = (options: QueueOptionChanges): Promise<Stored> =>
      whenAvailable(() => control.queue(name).configure(options));
    try {
      return await configure(declared);
    } catch (cause) {
      if (!isRefusal(cause)) throw cause;
      const { spread, ...unspread } = declared;
      const { accountSeparator: _, ...others } = unspread;
      const unlessRefused = (error: unknown) => (isRefusal(error) ? undefined : Promise.reject(error));
      let stored: Stored | undefined;
      // A push creates a queue in one shard, and the separator of a spread or very large queue is fixed.
      if (cause.status === 409) stored = await configure(unspread).catch(unlessRefused);
      if (cause.status === 409 && !Object.keys(others).some((option) => option.endsWith('PerAccount')))
        stored ??= await configure(others).catch(unlessRefused);
      stored ??= await whenAvailable(() => readOptions(control, name));
      const missing = differences(declared, stored);
      if (missing.length > 0) {
        throw lackOf(name, missing, cause);
      }
      if (spread && !stored.options.spread) log('warn', `queue ${name} is not spread: ${cause.message}`);
      return stored;
    }
  }

  /** For what the code does not declare. Resolves with undefined if the queue cannot get it any more. */
  async #applyDefault<T>(name: string, options: object, apply: () => Promise<T>): Promise<T | undefined> {
    try {
      return await this.#context.whenAvailable(apply);
    } catch (error) {
      if (!isRefusal(error) || this.#context.stopping.aborted) throw error;
      const missing = Object.entries(options).map(([option, value]) => `${option}=${value}`);
      if (error.status === 403) throw lackOf(name, missing, error);
      this.#context.log(
        'warn',
        `queue ${name} cannot get ${missing[0]}, and the worker goes on without it: ${error.message}`,
      );
      return undefined;
    }
  }
}

/** `missing` has options as `NAME=VALUE`. */
function lackOf(name: string, missing: readonly string[], cause: LaneError): LaneError {
  const remedy =
    cause.status === 403
      ? `Give the worker the manage grant, or run: lanemq configure ${name} ${missing.join(' ')}`
      : 'Remove those options, or use a new queue';
  const message = `queue ${name} lacks ${missing.join(', ')} (${cause.message}). ${remedy}`;
  return new LaneError({ code: cause.code, status: cause.status, message, cause });
}

/** A queue that is missing or hidden counts as one with the defaults. */
async function readOptions(client: LaneClient, name: string): Promise<Stored> {
  return await client.admin.getQueue(name, { partitionsLimit: 1 }).catch((error: LaneError) => {
    // An error with a `request` is the page of a proxy.
    if (![403, 404].includes(error.status) || error.request !== null) throw error;
    const defaults = Object.entries(queueOptionTable).map(([option, facts]) => [option, facts.default]);
    return { options: Object.fromEntries(defaults) };
  });
}

/** The declared options that the queue lacks, as `NAME=VALUE`. */
function differences(declared: QueueOptionChanges, { options, setOptions = [] }: Stored): string[] {
  const isStored = (name: QueueOptionName, value: unknown): boolean => {
    if (value === null) return !setOptions.includes(name);
    if (shownOnly.includes(name) && !setOptions.includes(name)) return false;
    return options[name] === undefined ? isDefaultOption(name, value) : String(options[name]) === String(value);
  };
  return Object.entries(declared)
    .filter(([name, value]) => !layoutOptions.includes(name) && !isStored(name as QueueOptionName, value))
    .map(([name, value]) => `${name}=${value}`);
}

/** An operator's choice stays, and the separator of a spread queue is fixed. */
const canGetAccounts = ({ options, setOptions = [] }: Stored): boolean =>
  !(setOptions.includes('accountSeparator') || options.accountSeparator || options.spread);

const hasDefaults = (stored: Stored): boolean =>
  !canGetAccounts(stored) && retentionOptions.some((option) => stored.setOptions?.includes(option));

/** Any job can name an account, whether or not its task does. Resolves with the separator that the queue has. */
async function applyAccounts(client: LaneClient, name: string): Promise<string> {
  const queue = client.queue(name);
  const stored = await queue.configure();
  if (!canGetAccounts(stored)) return stored.options.accountSeparator ?? '';
  await queue.configure({ accountSeparator: separator });
  return separator;
}
