/** Replaying and deleting dead letters: one, or all that match. */
import { firstLine } from '@lanemq/client/operator';
import type { DeadLetter } from '@lanemq/protocol';
import { ask, type Preview } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { client } from '../live/client.ts';
import { useGroups } from '../live/questions.ts';
import { itemNoun } from '../parts/item-noun.ts';
import { count, counted, groupName } from '../parts/words.ts';

/** The dead letters whose errors a preview compares, and how many of those it names. */
const sampled = 50;
const errorsShown = 5;
const errorLength = 160;
/** Messages a second that most services take besides their usual work. */
const gentlePace = 50;

export interface Filter {
  readonly queue: string;
  readonly consumerGroup: string | undefined;
  readonly partition: string | undefined;
  /** A part of the error. */
  readonly error: string | undefined;
  readonly cause: string | undefined;
}

export function narrowingOf({ consumerGroup, partition, error, cause }: Filter): string[] {
  return [
    consumerGroup !== undefined && `of ${groupName(consumerGroup)}`,
    partition !== undefined && `in the lane ${partition}`,
    error !== undefined && `whose error contains “${error}”`,
    cause !== undefined && `with the cause “${cause}”`,
  ].filter((part) => part !== false);
}

/** What the `offset` of a dead letter counts. */
export function useLetterNoun(): (letter: DeadLetter) => string {
  const groups = useGroups().value.value;
  return ({ queue, consumerGroup }) =>
    itemNoun(groups?.find(({ name, queueName }) => name === consumerGroup && queueName === queue)?.filtered);
}

export function replayLetter(
  { id, queue, consumerGroup, partition, offset }: DeadLetter,
  noun: string,
): Promise<boolean> {
  return act(
    () => client.value.queue(queue).dlq(consumerGroup).replay(id),
    `${groupName(consumerGroup)} gets ${noun} ${offset} of ${partition} again.`,
  );
}

export function askToDeleteLetter(
  { id, consumerGroup, partition, offset, errorMessage }: DeadLetter,
  noun: string,
): void {
  ask({
    title: `Delete the dead letter of ${noun} ${offset} of ${partition}`,
    button: 'Delete the dead letter',
    body: (
      <>
        <p>It can no longer be replayed to {groupName(consumerGroup)}. This cannot be undone.</p>
        <p>Its error: {firstLine(errorMessage).slice(0, errorLength) || 'none'}</p>
      </>
    ),
    run: () => act(() => client.value.admin.deleteDeadLetter(id), 'The dead letter is deleted.'),
  });
}

/** The dead letters that match now, without those that fail later. Null if there are none. */
async function selectNow({ queue, consumerGroup, partition, error, cause }: Filter) {
  const calls = client.value.queue(queue);
  let letters = (partition === undefined ? calls : calls.partition(partition)).dlq(consumerGroup);
  if (error !== undefined) letters = letters.error(error);
  if (cause !== undefined) letters = letters.cause(cause);
  const { messages, total } = await letters.limit(sampled).get();
  return messages.length === 0 ? null : { letters: letters.to(messages[0].failedAt), total, messages };
}

const noMatch: Preview = { lines: ['No dead letter matches.'] };
const wordsOf = (filter: Filter): string => `those in ${[filter.queue, ...narrowingOf(filter)].join(', ')}`;

export function askToRedrive(filter: Filter, verb: string): void {
  ask({
    title: `${verb} dead letters`,
    button: verb,
    body: (
      <label>
        Messages per second (empty for no limit)
        <input type="number" name="pace" min={1} value={gentlePace} />
      </label>
    ),
    preview: async (fields) => {
      const selected = await selectNow(filter);
      if (selected === null) return noMatch;
      const { letters, total, messages } = selected;
      const perSecond = Number(fields.get('pace'));
      return {
        lines: [
          `${counted(total, 'message goes', 'messages go')} back to the consumer groups that failed, oldest first: ${wordsOf(filter)}.`,
          errorsText(messages, total),
          sampleText(messages, total),
        ],
        button: `${verb} ${count(total)}`,
        run: () =>
          act(
            () => letters.redrive(perSecond > 0 ? { perSecond } : {}),
            `The ${verb.toLowerCase()} of ${counted(total, 'message')} has started.`,
          ),
      };
    },
  });
}

/** A cause masks numbers, and a filter matches a part of the error, so either can cover errors that differ. */
function errorsText(letters: readonly DeadLetter[], total: number): string | false {
  const errors = [...Map.groupBy(letters, ({ errorMessage }) => firstLine(errorMessage))];
  const named = errors
    .sort(([, a], [, b]) => b.length - a.length)
    .slice(0, errorsShown)
    .map(
      ([text, { length }]) => `“${text.length > errorLength ? `${text.slice(0, errorLength)}…` : text}” (${length})`,
    );
  const subject = letters.length < total ? `The newest ${letters.length}` : 'They';
  const list = `${errors.length > errorsShown ? ', such as' : ':'} ${named.join(', ')}`;
  return errors.length > 1 && `${subject} have ${errors.length} different errors${list}.`;
}

const sampleText = ({ length }: readonly DeadLetter[], total: number): string | false =>
  length < total && `Only the errors of the newest ${length} were compared, so older ones may have others.`;

export function askToDelete(filter: Filter): void {
  ask({
    title: 'Delete dead letters',
    button: 'Delete',
    preview: async () => {
      const selected = await selectNow(filter);
      if (selected === null) return noMatch;
      const { letters, total, messages } = selected;
      return {
        lines: [
          `${counted(total, 'dead letter is', 'dead letters are')} permanently deleted: ${wordsOf(filter)}.`,
          errorsText(messages, total),
          sampleText(messages, total),
        ],
        button: `Delete ${count(total)}`,
        typed: filter.queue,
        run: () =>
          act(
            () => letters.purge(),
            (deleted) => `${counted(deleted, 'dead letter')} deleted.`,
          ),
      };
    },
  });
}
