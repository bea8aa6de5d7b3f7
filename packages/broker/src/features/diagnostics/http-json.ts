/**
 * Answers about lanes. The sentences that say why a lane does not move are made here and nowhere else, so that page
 * and command line say the same.
 */

import type * as Json from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import type { Times } from '../../answers/iso-time.ts';
import { clockText, groupText, lastErrorText, sentence } from '../../answers/mod.ts';
import type {
  FoundView,
  RankingRequest,
  RankingView,
  ReasonView,
  StandingView,
  WhyView,
  WorkersView,
} from './views.ts';

const usPerSecond = 1_000_000;

export function whyJson(view: WhyView, times: Times): Json.Why {
  return {
    queue: view.queue,
    partition: view.partition,
    partitionId: String(view.pid),
    logStart: view.logStart,
    nextOffset: view.nextOffset,
    groups: view.groups.map((standing) => standingJson(view, standing, times)),
    ...(view.account && { account: view.account }),
    ...(view.enqueuedAs && { enqueuedAs: view.enqueuedAs }),
    ...(view.rate && { rate: view.rate }),
    ...(view.unmatched && { unmatched: view.unmatched }),
  };
}

export function rankingJson(request: RankingRequest, view: RankingView, times: Times): Json.LaneRanking {
  return {
    queue: request.queue,
    sort: request.sort,
    lanes: view.lanes.map((lane) => ({
      queue: lane.queue,
      partition: lane.partition,
      partitionId: String(lane.pid),
      standing: lane.standing === null ? null : standingJson(lane, lane.standing, times),
    })),
    total: view.total,
    totalIsExact: view.isTotalExact,
  };
}

interface Place {
  readonly queue: string;
  readonly partition: string;
}

function standingJson(place: Place, standing: StandingView, times: Times): Json.LaneStanding {
  const reasons = standing.reasons.map((reason): Json.WaitReason => {
    const { sinceUs, untilUs, ...facts } = reason;
    const text = reasonText(place, standing, reason, times);
    return { ...facts, since: times.textOrNull(sinceUs), until: times.textOrNull(untilUs), text } as Json.WaitReason;
  });
  return {
    group: standing.group,
    ...standing.filter,
    ...(standing.inflow && { inflow: standing.inflow }),
    verdict: standing.verdict,
    text: `${standingText(standing, reasons)}${inflowText(place, standing)}`,
    reasons,
    head: standing.head < 0 ? null : standing.head,
    behind: standing.behind,
    oldestAt: times.textOrNull(standing.headUs),
    oldestAgeSeconds: standing.headUs > 0 ? Math.floor(standing.headAgeUs / usPerSecond) : null,
    deadLetters: standing.deadLetters,
    ...(standing.triedSinceUs && { triedSince: times.text(standing.triedSinceUs) }),
  };
}

/** A filtered group numbers its matches, so its number 4 is not the partition's message 4. */
function nounsOf({ runsJobs, filter }: StandingView): readonly [one: string, many: string] {
  return runsJobs ? ['job', 'jobs'] : filter ? ['match', 'matches'] : ['message', 'messages'];
}

function standingText(standing: StandingView, reasons: readonly Json.WaitReason[]): string {
  const { group, runsJobs, head, behind, deadLetters } = standing;
  if (head < 0) {
    const failed = runsJobs ? `${deadLetters} failed` : `it has ${counted(deadLetters, 'dead letter')}`;
    const end = runsJobs ? 'every job has ended' : `${groupText(group)} has caught up`;
    return sentence(deadLetters === 0 ? end : `${end}, but ${failed}`);
  }
  const [item, items] = nounsOf(standing);
  const waiting = behind === 0 ? '' : ` ${counted(behind, item, items)} ${behind === 1 ? 'is' : 'are'} behind it.`;
  return `${reasons[0]?.text ?? sentence(`${item} ${head} ${runsJobs ? 'has not ended' : 'is not acked'}`)}${waiting}`;
}

function inflowText({ queue }: Place, { inflow, verdict, head }: StandingView): string {
  if (inflow === undefined) return '';
  if (inflow === 'sources_deleted')
    return ` Queue ${queue} gets no new messages, because its sources or theirs were deleted: configure "from" again.`;
  return head < 0 && verdict === 'stuck' ? ' The backfill is stalled: see the log.' : ' The backfill has not finished.';
}

function reasonText(place: Place, standing: StandingView, reason: ReasonView, times: Times): string {
  const { group, runsJobs, head } = standing;
  const who = runsJobs ? `queue ${place.queue}` : groupText(group);
  const [item, items] = nounsOf(standing);
  const worker = runsJobs ? 'a worker' : `a worker of ${who}`;
  const leases = (count: number | null, of = ''): string =>
    runsJobs ? `${counted(count ?? 0, 'running job')}${of}` : `${counted(count ?? 0, 'lane')}${of} under lease`;
  const { sinceUs, untilUs } = reason;
  const since = sinceUs > 0 ? ` since ${clockText(sinceUs, times)}` : '';
  const until = untilUs > 0 ? clockText(untilUs, times) : '';
  switch (reason.kind) {
    case 'queue_paused':
    case 'group_paused':
    case 'account_paused':
    case 'partition_paused': {
      const what = {
        queue_paused: `queue ${place.queue}`,
        group_paused: runsJobs ? who : `${who} on queue ${place.queue}`,
        account_paused: `the account of lane ${place.partition}`,
        partition_paused: `lane ${place.partition}`,
      }[reason.kind];
      const by = reason.by === null ? '' : `, by ${reason.by}`;
      const end = until === '' ? '' : `, until ${until}`;
      return sentence(`${what} is paused${since}${end}${by}${reason.reason === null ? '' : `: ${reason.reason}`}`);
    }
    case 'leased': {
      const { from, to, attempt } = reason;
      const range = from === to ? `${item} ${from}` : `${items} ${from} to ${to}`;
      const messages = to < from ? `a lease without ${items}` : range;
      const again = attempt !== null && attempt > 1 ? `, attempt ${attempt}` : '';
      if (runsJobs) return sentence(`${workerText(reason)} has ${messages}${since}${again}`);
      return sentence(`${who} waits for ${workerText(reason)}, which has ${messages}${since}, until ${until}${again}`);
    }
    case 'retrying': {
      const { failures, failuresMax, lastError, offset } = reason;
      const often = failures === 1 ? 'once' : `${failures} times`;
      const last = lastErrorText(lastError);
      const next = until === '' ? '' : `; next retry at ${until}`;
      const end =
        failuresMax === null ? '' : `; it will be dead-lettered if it reaches ${counted(failuresMax, 'failure')}`;
      return sentence(`${item} ${offset} failed ${often}${runsJobs ? '' : ` for ${who}`}${since}${last}${next}${end}`);
    }
    case 'damaged': {
      const { from, to } = reason;
      const [messages, them] = from === to ? [`${item} ${from} is`, 'it'] : [`${items} ${from} to ${to} are`, 'them'];
      return sentence(
        `${messages} damaged on disk, and ${who} does not skip unreadable data: seek it to offset ${to + 1} to ` +
          `continue without ${them}, run \`lanemq repair\`, or restore a backup`,
      );
    }
    case 'bucket_unreadable':
      return sentence(
        `${item} ${reason.offset} is in tiered storage, whose bucket is unreadable${since}: the lane resumes by ` +
          'itself, and `lanemq status` shows an operator the cause',
      );
    case 'deferred': {
      const why = reason.lastError === null ? '' : `, after ${JSON.stringify(reason.lastError)}`;
      return sentence(`${worker} deferred ${item} ${reason.offset} until ${until}${why}`);
    }
    case 'suspended': {
      const { offset, events, untilEvents } = reason;
      const sooner =
        untilEvents === null ? '' : `, or until its log has ${counted(untilEvents, 'event')} (it has ${events})`;
      return sentence(`${worker} suspended ${item} ${offset} until ${until}${sooner}`);
    }
    case 'throttled':
      return sentence(`lane ${place.partition} is at its rate limit of ${reason.limit} per second until ${until}`);
    case 'due':
      return sentence(`${item} ${reason.offset} is due at ${until}`);
    case 'delayed':
      return sentence(
        `the option ${reason.option} of queue ${place.queue} holds ${item} ${reason.offset} until ${until}`,
      );
    case 'leased_partitions':
      return sentence(`${who} has ${leases(reason.used)}, and maxLeasedPartitions is ${reason.limit}`);
    case 'rate':
      return sentence(
        `${who} has reached its rate limit (maxPerSecond) of ${counted(reason.limit, runsJobs ? 'job' : 'message')}`,
      );
    case 'account_leased_partitions':
      return sentence(
        `${who} has ${leases(reason.used, ' of this account')}, and the account's limit is ${reason.limit}`,
      );
    case 'account_rate':
      return sentence(
        `the account of lane ${place.partition} is at its rate limit of ${reason.limit} per second until ${until}`,
      );
    case 'no_worker':
      return sentence(
        `${item} ${head} is ready, but no worker of ${who} has polled${since || ' since the broker was started'}`,
      );
    case 'in_line': {
      const { lanesBefore, outrankedBy } = reason;
      if (reason.suspect) {
        return sentence(`${item} ${head} may crash its worker, so it waits for one that has no other such ${item}`);
      }
      if (outrankedBy !== undefined) {
        return sentence(`${item} ${head} is ready, but queue ${outrankedBy} has a higher priority and is served first`);
      }
      if (reason.otherAccounts === 'higher_priority') {
        return sentence(`${item} ${head} is ready, but accounts of a higher priority are served first`);
      }
      if (reason.behindPriority !== undefined) {
        return sentence(
          `${item} ${head} is ready, but jobs of a higher priority (up to ${reason.behindPriority}) are served first`,
        );
      }
      const where = reason.otherAccounts === undefined ? '' : ' in its account, which takes turns with others';
      const when = lanesBefore === 0 ? 'comes next' : `comes after at most ${counted(lanesBefore, 'other lane')}`;
      return sentence(`${item} ${head} is ready and ${when}${where}`);
    }
  }
}

function workerText({
  consumer,
  address,
}: {
  readonly consumer: string | null;
  readonly address: string | null;
}): string {
  if (consumer !== null) return `worker ${consumer}`;
  return address === null ? 'an unknown worker' : `the worker at ${address}`;
}

export function consumersJson(view: WorkersView, times: Times): Json.ConsumerList {
  return {
    consumers: view.workers.map((worker) => ({
      consumer: worker.consumer,
      address: worker.address,
      queue: worker.queue,
      group: worker.group,
      since: times.text(worker.sinceUs),
      waiting: worker.waiting,
      leasedLanes: worker.leasedLanes,
      lanes: worker.lanes.map(({ partition, sinceUs, untilUs, from, to }) => ({
        partition,
        since: times.text(sinceUs),
        until: times.text(untilUs),
        from,
        to,
      })),
    })),
    total: view.total,
    leasesNotKnown: view.leasesNotKnown,
  };
}

export function foundJson(text: string, view: FoundView, message: Json.Found['message']): Json.Found {
  return {
    text,
    queues: view.queues,
    groups: view.groups,
    lanes: view.lanes.map(({ queue, partition, pid }) => ({ queue, partition, partitionId: String(pid) })),
    message,
    isComplete: view.isComplete,
  };
}
