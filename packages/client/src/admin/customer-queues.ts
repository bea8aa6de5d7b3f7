/** Finds the queues in which a customer may be paused or erased. Options alone are no proof that a queue has tasks. */
import { escapeAccount, type QueueRow } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import type { Admin } from './admin.ts';
import { isJob, JobAdmin, mapInTurns, servedQueues } from './job-admin.ts';

const sampledMessages = 10;
/** Of one customer, in a queue that the operator has not named. A pause must not wait for a long search. */
const searchedMessagesMax = 1000;

/** `unclear`: no worker of tasks is known, and beside what look like jobs it has other messages, or another consumer. */
type Kind = 'tasks' | 'plain' | 'empty' | 'unclear';

export interface CustomerQueues {
  readonly queues: readonly string[];
  /** Those of `queues` that are only changed when the operator names them. */
  readonly unclear: readonly string[];
  /** Queues that have lanes or a pause of the customer, in which no job was found. */
  readonly skipped: readonly string[];
  /** The token's grants hide some queues, which may have jobs of the customer too. */
  readonly isPartial?: boolean;
}

/** The jobs of failure handlers belong to no customer. */
export const customerQueues = (queues: readonly string[]): string[] =>
  queues.filter((queue) => !queues.some((source) => queue === `${source}.on-failure`));

async function kindOf(
  admin: Admin,
  { name: queue, options, messages: counts }: QueueRow,
  hasSchedules: boolean,
): Promise<Kind> {
  const query = { queue, limit: sampledMessages };
  const sample = [
    ...(counts.total > 0 ? (await admin.listMessages({ ...query, from: '1970-01-01T00:00:00Z' })).messages : []),
    // A failed job outlives the other messages of its lane.
    ...(counts.deadLetter > 0 ? (await admin.listDeadLetters(query)).messages : []),
  ];
  const jobs = sample.filter(({ data, partition }) => isJob(data) && partition.includes(':')).length;
  if (jobs === 0 && !hasSchedules) return sample.length === 0 ? 'empty' : 'plain';
  const hasOtherConsumer = counts.completed && options.accountSeparator !== ':' && !options.forgetAfterSeconds;
  return jobs < sample.length || hasOtherConsumer ? 'unclear' : 'tasks';
}

/** @param only a queue that the operator has named */
export async function findCustomerQueues(
  admin: Admin,
  customer: string,
  isErasure: boolean,
  only?: string,
): Promise<CustomerQueues> {
  const searchesAll = isErasure || only !== undefined;
  const jobs = new JobAdmin(admin);
  const rows = only === undefined ? await jobs.allQueues() : await rowsNamed(admin, only);
  const served = new Set(servedQueues(rows, await jobs.workers()));
  const scheduled = only !== undefined && served.size > 0 ? [] : (await jobs.scheduledQueues()).queues;
  const kinds = new Map<string, Kind>(scheduled.map((queue) => [queue, 'tasks']));
  const skipped: string[] = [];
  const hasLanes = async (queue: string): Promise<boolean> =>
    (await admin.rankLanes(queue, { prefix: `${escapeAccount(customer)}:`, limit: 1 })).lanes.length > 0;
  const judge = async (row: QueueRow): Promise<Kind> => {
    // A reading queue has only links to jobs.
    const isReader = !!row.route?.from.length;
    if (served.has(row) && !isReader) return 'tasks';
    const kind = isReader ? 'plain' : await kindOf(admin, row, kinds.has(row.name));
    const pauses = row.options.accountSeparator === ':' ? await jobs.pausedCustomers([row.name]) : [];
    const isPaused = pauses.some((pause) => pause.customer === customer);
    if (kind === 'empty' && isPaused) return 'unclear';
    if (!(kind === 'plain' && isPaused) && !(await hasLanes(row.name))) return kind;
    const limit = searchesAll ? Number.POSITIVE_INFINITY : searchedMessagesMax;
    const own = await jobs.contentsOf(row.name, customer, limit).catch((error: LaneError) => {
      // The broker lists no links, and may lack the memory to index a large queue, which may then hold jobs.
      const hasJobs = searchesAll && !isReader && error.code !== 'reading_queue';
      if (kind !== 'plain' || (hasJobs && only !== undefined)) throw error;
      return { hasJobs, hasOthers: true };
    });
    if (kind === 'tasks') return own.hasOthers ? 'unclear' : kind;
    if (own.hasJobs || (kind === 'unclear' && own.hasOthers)) return 'unclear';
    skipped.push(row.name);
    return kind;
  };
  await mapInTurns(rows, async (row) => kinds.set(row.name, await judge(row)));
  if (only === undefined) {
    const named = (wanted: Kind): string[] => [...kinds].flatMap(([queue, kind]) => (kind === wanted ? queue : []));
    const all = [...named('tasks'), ...named('unclear')];
    const queues = customerQueues(all);
    // An application may also declare tasks of its own in a queue of failure handlers.
    for (const queue of all)
      if (!queues.includes(queue) && (scheduled.includes(queue) || (await hasLanes(queue)))) queues.push(queue);
    const { grants = ['read:*'] } = await admin.whoAmI();
    const isPartial = !grants.some((grant) => /^(read|consume|manage):\*$/.test(grant));
    return { queues: queues.sort(), unclear: named('unclear'), skipped: skipped.sort(), isPartial };
  }
  const kind = kinds.get(only);
  if (kind === undefined || kind === 'plain' || (kind === 'empty' && rows[0].options.accountSeparator !== ':')) {
    const message = `${only} is not a queue of tasks: nothing was changed`;
    throw new LaneError({ code: 'not_found', status: 404, message });
  }
  return { queues: [only], unclear: [], skipped: [] };
}

async function rowsNamed(admin: Admin, name: string): Promise<QueueRow[]> {
  for (let offset = 0; ; ) {
    const { queues, queuesTruncated } = await admin.listQueues({ offset });
    const rows = queues.filter((queue) => queue.name === name);
    if (rows.length > 0 || !queuesTruncated) return rows;
    offset += queues.length;
  }
}
