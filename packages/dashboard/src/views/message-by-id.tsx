/** Opens the message with a transactionId or message ID, which is all that a parent and its children know of each other. */
import { useEffect } from 'preact/hooks';
import { messageLink, queueLink, redirect } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import type { LogFacts } from './message-log.tsx';
import { Results } from './results.tsx';

export function MessageById({ queue, lane, id }: Omit<LogFacts, 'group'>) {
  const live = useLive(JSON.stringify(['id', queue, lane, id]), async () =>
    client.value.queue(queue).partition(lane).status(id),
  );
  const status = live.value.value;
  const offset = status?.offset;
  useEffect(() => {
    if (offset != null) redirect(messageLink(queue, lane, offset));
  }, [queue, lane, offset]);
  return (
    <>
      <Heading up={[[queue, queueLink(queue)]]} title={lane} isName />
      <Failure of={live} />
      {status?.offset === null && (
        <>
          <p class="empty">The lane has no message {id}. It may have been removed.</p>
          <Results group={status.group} {...{ queue, lane, id }} />
        </>
      )}
    </>
  );
}
