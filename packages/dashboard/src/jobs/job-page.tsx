/** One job: why it waits, and a timeline of its attempts, steps, waits and children. */
import { explainJob, firstLine, type ShownJob, textAt, withFirstStarts } from '@lanemq/client/operator';
import { stringifyJson } from '@lanemq/protocol';
import type { ComponentChildren } from 'preact';
import { copyText } from '../frame/command.tsx';
import { say } from '../frame/notices.tsx';
import { laneLink } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { ErrorText } from '../parts/error-text.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { Sentence, Time } from '../parts/time.tsx';
import { Value } from '../parts/value.tsx';
import { count } from '../parts/words.ts';
import { LogRow, Output, ParentLink, rowsMax, useJobLog } from '../views/job.tsx';
import { CorrectButton, JobButtons } from './actions.tsx';
import { EventButtons, logOf } from './events.tsx';
import { Duration, Phase, stateOf, Wait } from './phase.tsx';
import { type Application, jobAdmin, jobsLink } from './questions.ts';

const headlineLengthMax = 300;

export function JobPage({ id, application }: { readonly id: string; readonly application: Application }) {
  const live = useLive(JSON.stringify(['job page', id]), async () => {
    const [shown, status] = await Promise.all([jobAdmin.value.show(id), jobAdmin.value.statusText(id)]);
    const [job] = await withFirstStarts(jobAdmin.value, [shown]);
    return { job, status, why: job.final ? undefined : await jobAdmin.value.broker.why(job.queue, job.partition) };
  });
  const { job, why, status = '{}' } = live.value.value ?? {};
  if (job === undefined) {
    return (
      <>
        <Heading up={[['Jobs', jobsLink({})]]} title="Job" />
        <Failure of={live} />
      </>
    );
  }
  const { queue, partition, task, account, headers } = job;
  const stored = (value: unknown, ...path: string[]): string => textAt(status, path) ?? stringifyJson(value) ?? '';
  const args = task === null ? stored(job.args, 'data') : stored(job.args, 'data', 'args');
  const error = firstLine(job.lastError).slice(0, headlineLengthMax) || 'without an error message';
  const reason = job.phase === 'failed' ? `It failed: ${error}` : explainJob(job, application, why);
  const copyId = (): Promise<void> =>
    copyText(id).then(
      () => say('Job ID copied.'),
      ({ message }: Error) => say(`Not copied: ${message}`),
    );
  const details: Record<string, ComponentChildren> = {
    Phase: <Phase phase={job.phase} />,
    Customer: account && <a href={jobsLink({ account })}>{account}</a>,
    Enqueued: job.enqueuedAt && <Time at={job.enqueuedAt} />,
    Ended: job.finishedAt && <Time at={job.finishedAt} />,
    Attempts: job.attempts,
    Wait: <Wait job={job} />,
    Duration: job.final || job.phase === 'running' || job.firstStartedAt ? <Duration job={job} /> : null,
    [job.phase === 'waiting' ? 'Waits at most until' : 'Next attempt']: job.nextDeliveryAt && (
      <Time at={job.nextDeliveryAt} />
    ),
    Priority: job.priority || undefined,
    Parent: headers['lanemq-parent'] && <ParentLink header={headers['lanemq-parent']} />,
  };
  return (
    <>
      <Heading
        up={[
          ['Jobs', jobsLink({})],
          [queue, jobsLink({ queue })],
        ]}
        title={task ?? 'Job'}
        isName
      >
        <EventButtons job={job} />
        <JobButtons job={job} />
        <CorrectButton job={job} args={args} />
        <button type="button" onClick={() => void copyId()}>
          Copy ID
        </button>
      </Heading>
      <div class="job">
        {reason !== null && (
          <p class="sentence">
            <Mark state={stateOf(job.phase)} />
            <span>{job.final ? reason : <Sentence text={reason} />}</span>
          </p>
        )}
        <dl class="details">
          {Object.entries(details)
            .filter(([, value]) => value != null)
            .map(([name, value]) => (
              <div key={name}>
                <dt>{name}</dt>
                <dd>{value}</dd>
              </div>
            ))}
        </dl>
        <Timeline job={job} />
        <div>
          {task === null && job.args === null ? (
            <p class="quiet">The arguments are no longer stored.</p>
          ) : (
            <Value title="Arguments" text={args} />
          )}
          {job.progress !== undefined && <Value title="Progress" text={stored(job.progress, 'progress')} />}
          {job.result !== undefined && <Value title="Result" text={stored(job.result, 'result')} />}
          {job.resultError && <ErrorText text={job.resultError}>No result</ErrorText>}
          {Object.keys(headers).length > 0 && <Value title="Headers" text={JSON.stringify(headers)} />}
          <p class="quiet">
            Job ID: <code>{id}</code>. <a href={laneLink(queue, partition)}>Show its lane</a>
          </p>
        </div>
      </div>
    </>
  );
}

function Timeline({ job }: { readonly job: ShownJob }) {
  const log = useJobLog(logOf(job)).value.value;
  const logged = [...(log?.rows ?? [])];
  const event = (key: string, at: string | undefined, text: string, detail?: ComponentChildren) => ({
    key,
    at,
    content: (
      <>
        <header>
          <strong>{text}</strong> <Time at={at} />
        </header>
        {detail}
      </>
    ),
  });
  const isErrorLogged = logged.some(([, row]) => row.kind === 'failure' && Object(row.value).error === job.lastError);
  const error = job.phase === 'failed' && !isErrorLogged && <ErrorText text={job.lastError ?? ''}>Error</ErrorText>;
  const rows = [
    event('enqueued', job.enqueuedAt, 'Enqueued'),
    event('started', job.startedAt, 'Latest run started', job.worker && <p>On {job.worker}</p>),
    ...logged
      .slice(-rowsMax)
      .map(([key, row]) => ({ key, at: row.at, content: <LogRow row={row} isFinal={job.final} /> })),
  ]
    .filter(({ at }) => at !== undefined)
    .sort((a, b) => Date.parse(a.at ?? '') - Date.parse(b.at ?? ''));
  if (job.final) rows.push(event('ended', job.finishedAt, `Ended: ${job.phase}`, error));
  return (
    <div>
      <section>
        <header>
          <h2>Timeline</h2>
        </header>
        {logged.length > rowsMax && <p class="quiet">{count(logged.length - rowsMax)} earlier steps are not shown.</p>}
        <ol class="traces steps">
          {rows.map(({ key, content }) => (
            <li key={key}>{content}</li>
          ))}
        </ol>
      </section>
      {log !== undefined && <Output job={log} />}
    </div>
  );
}
