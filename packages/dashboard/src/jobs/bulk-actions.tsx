/** Retrying, running and cancelling all jobs that the filters select. */
import { BulkJobs, isCountable, type JobAction, type JobSelection, jobActions } from '@lanemq/client/operator';
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { ask, PreviewGuard } from '../frame/dialog.tsx';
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
  /** Null until the count has ended. */
  let shownTotal: number | null = null;
  const bulk = new BulkJobs(jobAdmin.value);
  /** A cancellation reaches only the jobs that a dry run has counted. */
  const isExact = action === 'cancel';
  const guard = new PreviewGuard();
  const show = (total: number): void => {
    shownTotal = total;
    impact.value = total === 0 ? 'No job matches.' : `${counted(total, 'job')} ${effect}.`;
    isReady.value = total > 0;
  };
  /** From the broker's counters, which include the jobs that were enqueued after the preview. */
  const quickCount = async (): Promise<number> => {
    const phases: readonly string[] = phase === undefined ? jobActions[action] : [phase];
    const counts = Object.entries(await jobAdmin.value.counts(selection));
    return counts.reduce((sum, [each, jobs]) => (phases.includes(each) ? sum + jobs : sum), 0);
  };
  const countMatches = async (): Promise<void> => {
    previewed = await bulk.untilNow(selection);
    let total = 0;
    if (!isExact && isCountable(selection)) {
      total = await quickCount();
    } else {
      // This reads every job, so the operator need not wait for its end if nothing is destroyed.
      for await (total of bulk.change(action, previewed, true)) {
        if (!isCounting) return;
        impact.value = `Counting… At least ${counted(total, 'job')} ${effect}.`;
        isReady.value = !isExact && total > 0;
      }
    }
    show(total);
  };
  /** Older jobs may have entered the phase since the preview, for example by failing. */
  const refuseIfGrown = async (): Promise<void> => {
    if (isExact || shownTotal === null || guard.isRepeated) return;
    if (isCountable(selection) && (await quickCount()) <= shownTotal) return;
    const total = await bulk.count(action, previewed);
    if (total <= shownTotal) return;
    show(total);
    guard.refuse();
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
    for await (const total of bulk.change(action, previewed, false, changed)) {
      summary = `${counted(total, 'job')} ${done}${total === 0 ? '' : ` in ${[...changed].join(', ')}`}.`;
      if (!isOpen) return `Stopped: ${summary}`;
      impact.value = `${counted(total, 'job')} ${done} so far. Back leaves the rest unchanged.`;
    }
    return summary;
  };
  const run = async (): Promise<boolean> => {
    await refuseIfGrown();
    const preview = impact.value;
    const isDone = isOpen && (await act(change, (text) => text));
    // After a failure it can be confirmed again, so the progress must not hide what that does.
    if (!isDone) impact.value = preview;
    return isDone;
  };
  ask({ title: all, button: all, dismiss: 'Back', isReady, body: <Impact />, run });
}
