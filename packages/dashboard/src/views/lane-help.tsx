/** The buttons that help a group that does not get on in a lane. */
import type { DamagedReason, LaneStanding } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { linkTo } from '../frame/place.ts';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { Allowed } from '../live/rights.tsx';
import { count, counted, groupName } from '../parts/words.ts';
import { askToPause, resume } from './pausing.tsx';
import { askToSeek } from './seeking.tsx';

interface Facts {
  readonly queue: string;
  readonly lane: string;
  readonly standing: LaneStanding;
}

/** Ends the wait for a retry at once; for a lease it asks first, because a worker may be at the message. */
function tryNow({ queue, lane, standing: { group, reasons } }: Facts): void {
  const run = (): Promise<boolean> =>
    act(
      () => broker.value.admin.tryNow(group, queue, lane),
      `The next worker of ${groupName(group)} that polls gets the message.`,
    );
  const lease = reasons.find((reason) => reason.kind === 'leased');
  if (lease === undefined) {
    void run();
    return;
  }
  const holder = lease.consumer ?? lease.address ?? 'An unknown worker';
  ask({
    title: 'Give the message to another worker',
    button: 'Retry now',
    body: (
      <p>
        {holder} holds the lease and may still be processing the message. Continue only if that worker has stopped or
        the handler is idempotent.
      </p>
    ),
    run,
  });
}

/** The way past a message that loses nothing: it is kept as a dead letter, and comes back from there. */
async function giveUp({ queue, lane, standing: { group } }: Facts, head: number): Promise<void> {
  const { admin } = broker.value;
  await act(
    async () => {
      const { records, partitionId } = await admin.peek(queue, lane, { offset: head, limit: 1, group });
      await admin.giveUp(group, queue, lane, { offset: head });
      return { partitionId, transactionId: records[0]?.transactionId ?? '' };
    },
    `Message ${head} is dead-lettered for ${groupName(group)}.`,
    ({ partitionId, transactionId }) => admin.retryMessage(partitionId, transactionId),
  );
}

/** The way past messages that cannot be read. Nothing of them is kept, and moving the group back brings the same state again. */
async function skipDamaged({ queue, lane, standing: { group } }: Facts, { from, to }: DamagedReason): Promise<void> {
  const calls = client.value.queue(queue).group(group).partition(lane);
  await act(
    () => calls.seek({ offset: to + 1 }),
    `${groupName(group)} continues with message ${count(to + 1)}.`,
    () => calls.seek({ offset: from }),
  );
}

export function LaneHelp(facts: Facts) {
  return (
    <Allowed right="read-write" on={facts.queue}>
      <Buttons {...facts} />
    </Allowed>
  );
}

function Buttons(facts: Facts) {
  const { queue, lane, standing } = facts;
  const { head, reasons, group, deadLetters } = standing;
  const first = reasons[0]?.kind;
  const isHeld = reasons.some(({ kind }) => kind === 'leased' || kind === 'retrying' || kind === 'deferred');
  // A message that waits for its time is cancelled, not given up.
  const isDue = reasons.some(({ kind }) => kind === 'due');
  const damaged = reasons.find((reason) => reason.kind === 'damaged');
  const isUnread = reasons.some(({ kind }) => kind === 'bucket_unreadable');
  const isPaused = reasons.some(({ kind }) => kind === 'partition_paused');
  return (
    <div class="buttons">
      {first === 'queue_paused' && (
        <button type="button" class="main" onClick={() => void resume({ queue })}>
          Resume the queue
        </button>
      )}
      {first === 'group_paused' && (
        <button type="button" class="main" onClick={() => void resume({ queue, group })}>
          Resume {groupName(group)}
        </button>
      )}
      {isPaused && (
        <button type="button" class="main" onClick={() => void resume({ queue, lane })}>
          Resume the lane
        </button>
      )}
      {isHeld && (
        <button type="button" class="main" onClick={() => tryNow(facts)}>
          Retry now
        </button>
      )}
      {damaged && (
        <button type="button" class="main" onClick={() => void skipDamaged(facts, damaged)}>
          Skip {counted(damaged.to - damaged.from + 1, 'damaged message')}
        </button>
      )}
      {head !== null && !isDue && !damaged && !isUnread && (
        <button type="button" onClick={() => void giveUp(facts, head)}>
          Dead-letter message {count(head)}
        </button>
      )}
      <button type="button" onClick={() => askToSeek({ group, queue, lane })}>
        Seek …
      </button>
      {!isPaused && (
        <button type="button" onClick={() => askToPause({ queue, lane })}>
          Pause …
        </button>
      )}
      {deadLetters > 0 && (
        <a class="button" href={linkTo(['dead'], { queue, partition: lane, consumerGroup: group })}>
          {counted(deadLetters, 'dead letter')}
        </a>
      )}
    </div>
  );
}
