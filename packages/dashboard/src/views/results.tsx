/** The progress and the result that one group has stored for a message. */
import { LaneClient } from '@lanemq/client';
import { textAt } from '@lanemq/client/operator';
import { computed } from '@preact/signals';
import { connection } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { Value } from '../parts/value.tsx';
import { groupName } from '../parts/words.ts';

/** Its statuses have both values as JSON text, so that large numbers keep their digits. */
const textClient = computed(() => {
  const parse = (json: string): unknown => ({
    ...JSON.parse(json),
    progress: textAt(json, ['progress']),
    result: textAt(json, ['result']),
  });
  return new LaneClient({ ...connection.value, parse });
});

interface Facts {
  readonly queue: string;
  readonly lane: string;
  readonly group: string;
  readonly id: string;
}

export function Results({ queue, lane, group, id }: Facts) {
  const { progress, result } =
    useLive(JSON.stringify(['status', queue, lane, group, id]), async () =>
      textClient.value.queue(queue).partition(lane).group(group).status(id),
    ).value.value ?? {};
  return (
    <>
      {typeof progress === 'string' && <Value title={`Progress (${groupName(group)})`} text={progress} />}
      {typeof result === 'string' && <Value title={`Result (${groupName(group)})`} text={result} />}
    </>
  );
}
