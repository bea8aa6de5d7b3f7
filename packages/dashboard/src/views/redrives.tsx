/** The progress of redrives, whoever has started them. */
import type { Redrive } from '@lanemq/protocol';
import { signal } from '@preact/signals';
import { act } from '../frame/notices.tsx';
import { jobAdmin, useRetryWord } from '../jobs/questions.ts';
import { broker } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { count, counted } from '../parts/words.ts';

const dismissed = signal<readonly string[]>([]);

const stateWords: Readonly<Record<Redrive['state'], string>> = {
  running: 'running',
  done: 'done',
  cancelled: 'cancelled',
  failed: 'ended early',
};

/** Lists the running redrives of all queues, and the outcome of this queue's latest one. */
export function Redrives({ queue }: { readonly queue: string }) {
  const all = useLive('redrives', () => jobAdmin.value.redrives()).value.value ?? [];
  const latest = all.find((each) => each.queue === queue);
  const shown = all.filter(
    (each) => each.state === 'running' || (each === latest && !dismissed.value.includes(each.id)),
  );
  if (shown.length === 0) return null;
  return (
    <ul class="redrives" aria-label="Replays">
      {shown.map((redrive) => (
        <Progress key={redrive.id} {...redrive} />
      ))}
    </ul>
  );
}

function Progress({ id, queue = '', state, moved, failed, lastError }: Redrive) {
  const verb = useRetryWord(queue);
  const cancel = (): Promise<boolean> =>
    act(
      () => broker.value.admin.cancelRedrive(id),
      (ended) =>
        ended.state === 'cancelled' ? 'Cancelled. Messages already moved are not affected.' : 'It had ended already.',
    );
  return (
    <li>
      <span>
        {verb} of {queue}: {stateWords[state]}, {counted(moved, 'message')} moved
        {failed > 0 && `, ${count(failed)} failed`}
        {lastError !== null && (state !== 'done' || failed > 0) && `: ${lastError}`}.
      </span>
      {state === 'running' ? (
        <Allowed right="read-write" on={queue}>
          <ActionButton run={cancel}>Cancel</ActionButton>
        </Allowed>
      ) : (
        <button
          type="button"
          onClick={() => {
            dismissed.value = [...dismissed.value, id];
          }}
        >
          Dismiss
        </button>
      )}
    </li>
  );
}
