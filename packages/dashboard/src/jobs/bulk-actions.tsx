/** Retrying, running and cancelling all jobs that the filters select. */
import { BulkJobs, isCountable, type JobAction, type JobSelection, jobActions } from '@lanemq/client/operator';
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { isAllowed, useWhoAmI } from '../live/rights.tsx';
import { counted } from '../parts/words.ts';
import { actionsFor, texts } from './actions.tsx';
import { periodText, withTimes } from './period.tsx';
import { jobAdmin } from './questions.ts';

/** @param phases those that the selected jobs may be in */
export function BulkButtons({
  selection,
  phases,
}: {
  readonly selection: JobSelection;
  readonly phases: readonly string[];
}) {
  const caller = useWhoAmI().value.value;
  const queues = selection.queues.filter((on) => isAllowed(caller, { right: 'read-write', on }));
  if (queues.length === 0) return null;
  return (
    <>
      {actionsFor(phases, selection.phase === 'failed' && phases.length > 0).map((action) => (
        <button key={action} type="button" onClick={() => askToChangeAll(action, withTimes({ ...selection, queues }))}>
          {texts[action].all}
        </button>
      ))}
    </>
  );
}

function askToChangeAll(action: JobAction, selection: JobSelection): void {
  const { queues, account, task, phase } = selection;
  const { all, done, effect } = texts[action];
  const impact = signal('Counting…');
  const isReady = signal(false);
  let isCounting = true;
  let isOpen = true;
  let previewed = selection;
  const countMatches = async (): Promise<void> => {
    // Jobs that are enqueued after the preview are left alone.
    const [newest] = await jobAdmin.value.list({ ...selection, task: undefined }).next(1);
    previewed = { ...selection, to: newest?.enqueuedAt ?? new Date(0).toISOString() };
    let total = 0;
    if (isCountable(selection)) {
      const phases: readonly string[] = phase === undefined ? jobActions[action] : [phase];
      for (const [each, jobs] of Object.entries(await jobAdmin.value.counts(selection)))
        if (phases.includes(each)) total += jobs;
    } else {
      // This reads every job, so the operator need not wait for its end.
      for await (total of new BulkJobs(jobAdmin.value).change(action, previewed, true)) {
        if (!isCounting) return;
        impact.value = `Counting… At least ${counted(total, 'job')} ${effect}.`;
        isReady.value = total > 0;
      }
    }
    impact.value = total === 0 ? 'No job matches.' : `${counted(total, 'job')} ${effect}.`;
    isReady.value = total > 0;
  };
  const Impact = () => {
    useEffect(() => {
      countMatches().catch((error: Error) => {
        impact.value = `The jobs could not be counted: ${error.message}`;
        isReady.value = false;
      });
      return () => {
        isCounting = false;
        isOpen = false;
      };
    }, []);
    return (
      <>
        <p>
          <strong>{impact.value}</strong>
        </p>
        <p>
          Customer: {account ?? 'all'}. Task: {task ?? 'all'}. Queues: {queues.join(', ')}. Phases:{' '}
          {phase ?? jobActions[action].join(', ')}. Enqueued: {periodText(selection)}.
        </p>
      </>
    );
  };
  const change = async (): Promise<string> => {
    isCounting = false;
    let summary = `0 jobs ${done}.`;
    const changed = new Set<string>();
    for await (const total of new BulkJobs(jobAdmin.value).change(action, previewed, false, changed)) {
      summary = `${counted(total, 'job')} ${done}${total === 0 ? '' : ` in ${[...changed].join(', ')}`}.`;
      if (!isOpen) return `Stopped: ${summary}`;
      impact.value = `${counted(total, 'job')} ${done} so far. Back leaves the rest unchanged.`;
    }
    return summary;
  };
  ask({ title: all, button: all, dismiss: 'Back', isReady, body: <Impact />, run: () => act(change, (text) => text) });
}
