/** Retrying, running, cancelling and correcting jobs. */

import { type JobAction, JobCorrection, jobActions, type LaneError, type ShownJob } from '@lanemq/client/operator';
import { stringifyJson } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { indented } from '../parts/json-text.ts';
import { jobAdmin, jobLink } from './questions.ts';

export const argsLengthMax = 200;

export const texts = {
  retry: {
    one: 'Retry',
    all: 'Retry all failed',
    done: 'retried',
    effect: 'will run again, without repeating finished steps',
  },
  run: { one: 'Run now', all: 'Run all now', done: 'made ready', effect: 'will stop waiting for a delay or a retry' },
  cancel: {
    one: 'Cancel job',
    all: 'Cancel all',
    done: 'cancelled',
    effect: 'will be cancelled, with any children. This cannot be undone',
  },
} as const;

/** A failed job can be cancelled too, but only if the failed ones were asked for. */
export function actionsFor(phases: readonly (string | undefined)[], cancelsFailed: boolean): JobAction[] {
  return (Object.keys(jobActions) as JobAction[]).filter(
    (action) => jobActions[action].some((phase) => phases.includes(phase)) || (action === 'cancel' && cancelsFailed),
  );
}

export function JobButtons({ job, isInList = false }: { readonly job: ShownJob; readonly isInList?: boolean }) {
  const change = (action: JobAction): Promise<boolean> =>
    act(
      () => jobAdmin.value.change(action, job.id),
      (isChanged) =>
        isChanged ? `The job was ${texts[action].done}.` : 'Nothing changed: the job is in another phase now.',
    );
  const askToCancel = (): void =>
    ask({
      title: `Cancel ${job.task ?? 'the job'}`,
      button: 'Cancel the job',
      dismiss: 'Back',
      // The list is live, so another row may have moved under the pointer.
      body: (
        <>
          <p>
            This job{job.account !== null && ` of ${job.account}`} {texts.cancel.effect}.
          </p>
          <p>
            The job's arguments: <code>{stringifyJson(job.args)?.slice(0, argsLengthMax)}</code>
          </p>
        </>
      ),
      run: () => change('cancel'),
    });
  const actions = actionsFor([job.phase], job.phase === 'failed');
  return (
    <Allowed right="read-write" on={job.queue}>
      {actions.slice(0, isInList ? 1 : undefined).map((action) => (
        <ActionButton key={action} run={() => (action === 'cancel' ? askToCancel() : change(action))}>
          {texts[action].one}
        </ActionButton>
      ))}
    </Allowed>
  );
}

/** @param args as they are stored */
export function CorrectButton({ job, args }: { readonly job: ShownJob; readonly args: string }) {
  if (job.phase !== 'failed' || job.task === null) return null;
  const correct = (): void => {
    /** By arguments, so that confirming again after a lost response enqueues no second job. */
    const keys = new Map<string, string>();
    const enqueue = (text: string): Promise<string> => {
      if (!keys.has(text)) keys.set(text, crypto.getRandomValues(new Uint32Array(4)).join('-'));
      return new JobCorrection(jobAdmin.value).rerun(job.id, text, keys.get(text)).catch((error: LaneError) => {
        // The job of refused arguments is cancelled, so another try needs another key.
        if (error.code === 'conflict') keys.delete(text);
        throw error;
      });
    };
    ask({
      title: `Run ${job.task} with other arguments`,
      button: 'Enqueue a new job',
      body: (
        <>
          <p>
            A new job{job.account !== null && ` of ${job.account}`} starts from the beginning, in the same account and
            lane. Arguments that belong to another are refused. This one is cancelled once they are accepted, with any
            children.
          </p>
          <label>
            Arguments, as JSON
            <textarea name="args" rows={8} spellcheck={false} required defaultValue={indented(args)} />
          </label>
        </>
      ),
      run: (fields) => act(() => enqueue(String(fields.get('args'))), 'The new job was enqueued.', null, jobLink),
    });
  };
  return (
    <Allowed right="write-only" on={job.queue} action="push">
      <Allowed right="read-write" on={job.queue}>
        <button type="button" onClick={correct}>
          Correct the arguments
        </button>
      </Allowed>
    </Allowed>
  );
}
