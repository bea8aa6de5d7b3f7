/** The buttons that help a group that does not get on in a lane. */

import type { DamagedReason, LaneStanding } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { laneLink, linkTo } from '../frame/place.ts';
import { jobAdmin } from '../jobs/questions.ts';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { capitalised, itemNoun } from '../parts/item-noun.ts';
import { count, counted, groupName } from '../parts/words.ts';
import { askToPause, resume } from './pausing.tsx';
import { askToSeek, previewSeek } from './seeking.tsx';

interface Facts {
  readonly queue: string;
  readonly lane: string;
  readonly standing: LaneStanding;
  /** False if the page lists the whole lane, and the group counts only its matches. */
  readonly isListed: boolean;
}

/** Ends the wait for a retry at once; for a lease it asks first, because a worker may be at the message. */
async function tryNow({ queue, lane, standing: { group } }: Facts): Promise<void> {
  // A worker may have taken the message since the page was drawn.
  const { groups } = await broker.value.admin.why(queue, lane, group);
  const run = (): Promise<boolean> =>
    act(
      () => broker.value.admin.tryNow(group, queue, lane),
      `The next worker of ${groupName(group)} that polls gets the message.`,
    );
  const lease = groups[0]?.reasons.find((reason) => reason.kind === 'leased');
  if (lease === undefined) {
    await run();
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
async function giveUp({ queue, lane, standing: { group, filtered } }: Facts, head: number): Promise<void> {
  await act(
    () => broker.value.admin.giveUp(group, queue, lane, { offset: head }),
    `${capitalised(itemNoun(filtered))} ${head} is dead-lettered for ${groupName(group)}.`,
    async () => {
      // Other groups may have dead letters of the same message.
      const [letter] = await jobAdmin.value.deadLettersAt(head, { queue, partition: lane, consumerGroup: group });
      if (letter === undefined) throw new Error('the message is no longer a dead letter');
      await client.value.queue(queue).dlq(group).replay(letter.id);
    },
  );
}

/** The way past messages that cannot be read. Nothing of them is kept. */
function skipDamaged({ queue, lane, standing: { group, filtered } }: Facts, { to }: DamagedReason): void {
  ask({
    title: `Continue with ${itemNoun(filtered)} ${count(to + 1)}`,
    button: 'Skip',
    preview: () => previewSeek({ group, queue, lane }, { offset: to + 1 }),
  });
}

export function LaneHelp(facts: Facts) {
  return (
    <Allowed right="read-write" on={facts.queue}>
      <Buttons {...facts} />
    </Allowed>
  );
}

function Buttons(facts: Facts) {
  const { queue, lane, standing, isListed } = facts;
  const { head, reasons, group, deadLetters, filtered } = standing;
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
        <ActionButton class="main" run={() => resume({ queue })}>
          Resume the queue
        </ActionButton>
      )}
      {first === 'group_paused' && (
        <ActionButton class="main" run={() => resume({ queue, group })}>
          Resume {groupName(group)}
        </ActionButton>
      )}
      {isPaused && (
        <ActionButton class="main" run={() => resume({ queue, lane })}>
          Resume the lane
        </ActionButton>
      )}
      {isHeld && (
        <ActionButton class="main" run={() => tryNow(facts)}>
          Retry now
        </ActionButton>
      )}
      {damaged && (
        <button type="button" class="main" onClick={() => skipDamaged(facts, damaged)}>
          Skip {counted(damaged.to - damaged.from + 1, 'damaged message')} …
        </button>
      )}
      {isListed && head !== null && !isDue && !damaged && !isUnread && (
        <ActionButton run={() => giveUp(facts, head)}>
          Dead-letter {itemNoun(filtered)} {count(head)}
        </ActionButton>
      )}
      {isListed ? (
        <button type="button" onClick={() => askToSeek({ group, queue, lane, isFiltered: filtered })}>
          Seek …
        </button>
      ) : (
        <a class="button" href={laneLink(queue, lane, group)}>
          Show its matches, to seek or dead-letter
        </a>
      )}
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
