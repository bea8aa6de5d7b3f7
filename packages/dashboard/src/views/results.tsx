/** What has happened to a message in one group: its outcome or wait, failures, log, progress and result. */
import { LaneClient } from '@lanemq/client';
import { textAt } from '@lanemq/client/operator';
import type { DeliveryStatus } from '@lanemq/protocol';
import { computed } from '@preact/signals';
import { connection } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { ErrorText } from '../parts/error-text.tsx';
import { Time } from '../parts/time.tsx';
import { Value } from '../parts/value.tsx';
import { counted, groupName } from '../parts/words.ts';
import { JobLog } from './job.tsx';
import type { LogFacts } from './message-log.tsx';

/** Its statuses have both values as JSON text, so that large numbers keep their digits. */
const textClient = computed(() => {
  const parse = (json: string): unknown => ({
    ...JSON.parse(json),
    progress: textAt(json, ['progress']),
    result: textAt(json, ['result']),
  });
  return new LaneClient({ ...connection.value, parse });
});

export function Results(facts: LogFacts) {
  const { queue, lane, group, id } = facts;
  const status = useLive(JSON.stringify(['status', facts]), async () =>
    textClient.value.queue(queue).partition(lane).group(group).status(id),
  ).value.value;
  if (status === undefined) return null;
  const { state, outcome, lastError, log, progress, result } = status;
  return (
    <>
      {outcome !== undefined && outcome !== 'unknown' && (
        <p>
          Outcome ({groupName(group)}): <strong>{outcome}</strong>
        </p>
      )}
      <Suspension {...status} />
      {lastError !== null && state !== 'dead' && (
        <ErrorText text={lastError}>Last error ({groupName(group)})</ErrorText>
      )}
      {log !== undefined && <JobLog facts={facts} length={log.length} isFinal={status.final} />}
      {typeof progress === 'string' && <Value title={`Progress (${groupName(group)})`} text={progress} />}
      {typeof result === 'string' && <Value title={`Result (${groupName(group)})`} text={result} />}
    </>
  );
}

function Suspension({ group, suspension, nextDeliveryAt, log }: DeliveryStatus) {
  if (suspension === undefined || nextDeliveryAt === null) return null;
  const { untilEvents } = suspension;
  return (
    <p>
      {groupName(group)} has suspended it. It runs again <Time at={nextDeliveryAt} />
      {untilEvents !== null && `, or after ${counted(untilEvents - (log?.events ?? 0), 'more event')}`}.
    </p>
  );
}
