/** Sending a job an event that it waits for, or another in place of one that did not fit its type. */
import { type ShownJob, waitsOf } from '@lanemq/client/operator';
import { decodeJobId, defaultGroupName, entryName, messageNameOf, parseJson, stringifyJson } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { broker } from '../live/broker.ts';
import { Allowed, isAllowed, useWhoAmI } from '../live/rights.tsx';
import { useJobLog } from '../views/job.tsx';
import { readJob } from '../views/job-model.ts';
import type { LogFacts } from '../views/message-log.tsx';
import { argsLengthMax } from './actions.tsx';
import { jobAdmin } from './questions.ts';

export function logOf({ id: jobId }: ShownJob): LogFacts {
  const { queue, partition: lane, id } = messageNameOf(decodeJobId(jobId));
  return { queue, lane, id, group: defaultGroupName };
}

function eventValue(text: string): unknown {
  try {
    return parseJson(text);
  } catch {
    throw new Error('The value is not JSON. Write, for example, true, "text" or {"by": "Ada"}.');
  }
}

/** The broker stores the timeout of a wait under the name of its event, so only the log tells which of them is there. */
async function send(job: ShownJob, name: string, value: unknown): Promise<void> {
  if (await jobAdmin.value.sendEvent(job.id, name, value)) return;
  const { kind } = (await readJob(broker.value, logOf(job), undefined)).rows.get(entryName('wait', name)) ?? {};
  if (kind === 'timeout') throw new Error(`The event comes too late: the wait for ${name} has timed out.`);
  throw new Error(
    `This value was not sent: the job has the event ${name} already${kind ? '' : ', or its wait has timed out'}.`,
  );
}

/** @param retries the job has failed, and is retried after the event */
function askToSend(job: ShownJob, name: string, retries: boolean): void {
  const needsRetry = job.phase === 'failed' && !retries;
  let isSent = false;
  const run = async (text: string): Promise<void> => {
    // If the retry fails, confirming again repeats only that.
    if (!isSent) await send(job, name, eventValue(text));
    isSent = true;
    if (retries) await jobAdmin.value.change('retry', job.id);
  };
  ask({
    title: `Send ${name}`,
    button: 'Send the event',
    body: (
      <>
        <p>
          The job {job.task}
          {job.account !== null && ` of ${job.account}`} {retries && 'is retried, and '}continues with the value that
          you enter{needsRetry && ', once somebody retries it'}. An event cannot be taken back.
        </p>
        <p>
          The job's arguments: <code>{stringifyJson(job.args)?.slice(0, argsLengthMax)}</code>
        </p>
        <label>
          Value, as JSON
          <textarea name="value" rows={4} spellcheck={false} required defaultValue="true" />
        </label>
      </>
    ),
    run: (fields) => act(() => run(String(fields.get('value'))), `The event ${name} was sent.`),
  });
}

export function EventButtons({ job }: { readonly job: ShownJob }) {
  const rows = useJobLog(logOf(job)).value.value?.rows.values() ?? [];
  const mayRetry = isAllowed(useWhoAmI().value.value, { right: 'read-write', on: job.queue });
  const hasFailed = job.phase === 'failed';
  const names = hasFailed
    ? [...rows].filter(({ kind }) => kind === 'rejected')
    : waitsOf(job).filter(({ kind }) => kind === 'event');
  return (
    <Allowed right="write-only" on={job.queue} action="push">
      {names.map(({ name }) => (
        <button key={name} type="button" class="main" onClick={() => askToSend(job, name, hasFailed && mayRetry)}>
          <span class="clipped">
            Send {name}
            {hasFailed && ' again'}
          </span>
        </button>
      ))}
    </Allowed>
  );
}
