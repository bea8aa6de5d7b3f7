/** A list of jobs. Its first page is live, and older pages keep the jobs that they were read with, unless those are gone. */

import {
  explainJob,
  failureText,
  firstLine,
  isPaused,
  type JobPages,
  type JobSelection,
  mayBeForgotten,
  type ShownJob,
  withFirstStarts,
} from '@lanemq/client/operator';
import { stringifyJson } from '@lanemq/protocol';
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { useKept } from '../frame/kept-state.ts';
import { say } from '../frame/notices.tsx';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Name } from '../parts/name.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Ago } from '../parts/time.tsx';
import { JobButtons } from './actions.tsx';
import { withTimes } from './period.tsx';
import { Duration, Phase, Wait } from './phase.tsx';
import { type Application, type JobFilter, jobAdmin, jobLink, jobsLink, usePauses } from './questions.ts';

const pageJobs = 25;
/** Requests to one queue for one page. Each examines up to 5,000 jobs for a filter by task. */
const roundsMax = 2;
const glimpseLength = 200;

interface Facts {
  readonly application: Application;
  readonly selection: JobSelection;
  readonly filter: JobFilter;
  readonly title?: string;
  readonly children?: ComponentChildren;
}

interface Page {
  readonly id: number;
  readonly jobs: readonly ShownJob[];
  readonly isLast: boolean;
  /** Always the same page: each read advances the cursor, and a cached page may be shown again. */
  readonly next: () => Promise<Page>;
}

let pagesRead = 0;

async function readPage(pages: JobPages): Promise<Page> {
  const jobs = await pages.next(pageJobs, roundsMax);
  let following: Promise<Page> | undefined;
  const next = (): Promise<Page> => {
    following ??= readPage(pages).catch((error: Error) => {
      following = undefined;
      throw error;
    });
    return following;
  };
  return { id: ++pagesRead, jobs, isLast: pages.isDone, next };
}

export function JobTable({ application, selection, filter, title = 'Newest first', children }: Facts) {
  /** The pages after the first, up to the one that is shown. */
  const [older, setOlder] = useKept<readonly Page[]>('job pages', []);
  const number = older.length;
  const [isBusy, setBusy] = useState(false);
  /** The jobs on the screen. One that has left the first page still needs its status, or it would seem to run for ever. */
  const shown = useRef<ShownJob[]>([]);
  shown.current = [];
  const key = JSON.stringify(['jobs', selection]);
  /** It takes a request per queue, so it is read once for a search. */
  const retention = useRef({ selection: '', text: '' });
  const live = useLive(`${key} ${older.at(-1)?.id}`, async () => {
    const admin = jobAdmin.value;
    const page = older.at(-1) ?? (await readPage(admin.list(withTimes(selection))));
    const isMissing = page.isLast && page.jobs.length === 0 && mayBeForgotten(selection);
    if (isMissing && retention.current.selection !== key)
      retention.current = { selection: key, text: await admin.retentionText(selection.queues) };
    const jobs = number === 0 ? page.jobs : (await admin.refresh(page.jobs)).filter(({ enqueuedAt }) => enqueuedAt);
    const others = await admin.refresh(shown.current.filter(({ id }) => !jobs.some((job) => job.id === id)));
    return {
      page,
      keptText: isMissing ? retention.current.text : '',
      jobs: await withFirstStarts(admin, jobs),
      others: await withFirstStarts(admin, others),
    };
  });
  const { page, jobs, others = [], keptText = '' } = live.value.value ?? {};
  const update = (row: ShownJob): ShownJob => {
    const job = [...(jobs ?? []), ...others].find(({ id }) => id === row.id) ?? row;
    shown.current.push(job);
    return job;
  };
  const pauses = usePauses(application).value.value ?? [];
  const showOlder = async ({ next }: Page): Promise<void> => setOlder([...older, await next()]);
  const noteOf = (job: ShownJob): string | null =>
    (isPaused(job, pauses) && job.phase !== 'waiting' ? 'The customer is paused.' : null) ??
    (job.phase === 'queued' || job.phase === 'waiting' ? explainJob(job, application) : null) ??
    (job.phase === 'retrying' ? failureText(job.lastError).slice(0, glimpseLength) : null) ??
    (job.phase === 'succeeded' ? null : firstLine(job.lastError).slice(0, glimpseLength));
  return (
    <>
      <Failure of={live} />
      <Table
        key={number}
        title={number === 0 ? title : `Page ${number + 1}`}
        rows={jobs}
        keyOf={({ id }) => id}
        update={update}
        beside={<div class="buttons">{children}</div>}
        columns={[
          { name: 'Task', cell: ({ id, task }) => <RowLink to={jobLink(id)}>{task ?? '(not a job)'}</RowLink> },
          {
            name: 'Customer',
            cell: ({ account }) => account && <Name text={account} to={jobsLink({ ...filter, account })} />,
          },
          {
            name: 'Phase',
            cell: ({ phase, finishedAt }) => (
              <>
                <Phase phase={phase} />
                {phase === 'failed' && finishedAt && (
                  <div class="quiet">
                    <Ago at={finishedAt} />
                  </div>
                )}
              </>
            ),
          },
          { name: 'Enqueued', cell: ({ enqueuedAt }) => enqueuedAt && <Ago at={enqueuedAt} /> },
          {
            name: 'Arguments',
            kind: 'text',
            cell: (job) => (
              <>
                <code class="glimpse">{stringifyJson(job.args)?.slice(0, glimpseLength)}</code>
                {noteOf(job) && <span class="glimpse note">{noteOf(job)}</span>}
              </>
            ),
          },
          { name: 'Attempts', kind: 'figure', cell: ({ attempts }) => attempts },
          { name: 'Wait', kind: 'figure', cell: (job) => <Wait job={job} /> },
          { name: 'Duration', kind: 'figure', cell: (job) => <Duration job={job} /> },
          { name: 'Action', cell: (job) => <JobButtons job={job} isInList /> },
        ]}
        empty={
          page?.jobs.length
            ? 'The jobs of this page are no longer stored.'
            : page?.isLast
              ? `No jobs match. ${keptText}`.trim()
              : 'No match among the jobs searched so far. Older searches further, and a phase or customer narrows the search.'
        }
      />
      {(isBusy || (page === undefined && live.failure.value === null)) && <p class="empty">Searching…</p>}
      {(number > 0 || page?.isLast === false) && (
        <div class="pages">
          <button type="button" disabled={number === 0 || isBusy} onClick={() => setOlder(older.slice(0, -1))}>
            Newer
          </button>
          <button
            type="button"
            disabled={page?.isLast !== false || isBusy}
            onClick={() => {
              if (page === undefined) return;
              setBusy(true);
              showOlder(page)
                .catch((error: Error) => say(`Failed: ${error.message}`))
                .finally(() => setBusy(false));
            }}
          >
            Older
          </button>
        </div>
      )}
    </>
  );
}
