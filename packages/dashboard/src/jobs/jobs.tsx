/** The jobs of all task queues: filters, counts by phase, and the list. */
import { isCountable } from '@lanemq/client/operator';
import { jobPhases } from '@lanemq/protocol';
import { useLayoutEffect, useState } from 'preact/hooks';
import { changeQuery, linkTo, place, redirect } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Choice } from '../parts/choice.tsx';
import { Filter } from '../parts/filter.tsx';
import { Heading } from '../parts/heading.tsx';
import { filtersOf, IgnoredFilters, ignoredFilters } from '../parts/ignored-filters.tsx';
import { count } from '../parts/words.ts';
import { Alerts } from '../views/alerts.tsx';
import { BulkButtons } from './bulk-actions.tsx';
import { Customer } from './customer.tsx';
import { JobTable } from './job-table.tsx';
import { PeriodFilter } from './period.tsx';
import { mainPhases, Phase } from './phase.tsx';
import { type Application, type JobFilter, jobAdmin, jobsLink } from './questions.ts';
import { useTaskNames } from './task-names.ts';

const alertsShown = 3;

export function JobsView({ application }: { readonly application: Application }) {
  const [queue, task, account, phase, from, to] = filtersOf('queue', 'task', 'account', 'phase', 'from', 'to');
  // As the first view, it takes its own address, which its filters and copied commands build on.
  useLayoutEffect(() => {
    if (place.value.path.length === 0) redirect(linkTo(['jobs'], place.value.query));
  });
  const filter: JobFilter = { queue, task, account, phase, from, to };
  const selection = { queues: queue === undefined ? application.queues : [queue], account, task, phase, from, to };
  const live = useLive(JSON.stringify(['job counts', selection.queues, account]), () =>
    jobAdmin.value.counts(selection),
  );
  const counts: Partial<Record<string, number>> = live.value.value ?? {};
  const tabs = [...new Set([...mainPhases, ...jobPhases.filter((each) => counts[each] || each === phase)])];
  const total = jobPhases.reduce((sum, each) => sum + (counts[each] ?? 0), 0);
  const hasCounts = live.value.value !== undefined && isCountable(selection);
  const tasks = useTaskNames(application, selection.queues);
  return (
    <>
      <Heading title="Jobs">
        <Choice name="queue" all="All queues" choices={application.queues} />
        <Choice name="task" all="All tasks" choices={tasks} />
        <PeriodFilter from={from} to={to} />
        <CustomerFilter />
      </Heading>
      {account !== undefined && ignoredFilters(filter).length === 0 && (
        <Customer name={account} application={application} />
      )}
      <nav class="tabs phases" aria-label="Phases">
        {[undefined, ...tabs].map((each) => (
          <a key={each} href={jobsLink({ ...filter, phase: each })} aria-current={each === phase ? 'page' : undefined}>
            {each === undefined ? 'all' : <Phase phase={each} />}{' '}
            {hasCounts && <strong>{count(each === undefined ? total : (counts[each] ?? 0))}</strong>}
          </a>
        ))}
      </nav>
      <IgnoredFilters applied={filter} />
      {Object.values(filter).every((value) => value === undefined) && <Alerts max={alertsShown} />}
      <JobTable key={JSON.stringify(filter)} {...{ application, selection, filter }}>
        {ignoredFilters(filter).length === 0 && (
          <BulkButtons selection={selection} phases={Object.keys(counts).filter((each) => each === (phase ?? each))} />
        )}
      </JobTable>
    </>
  );
}

/** Trims the name, because pasting often adds a space. A name that really has one is reached by clicking it in a list. */
export function CustomerFilter() {
  const account = place.value.query['account'] ?? '';
  const [typed, setTyped] = useState('');
  const change = (text: string): void => {
    setTyped(text);
    changeQuery({ account: text.trim() });
  };
  return <Filter label="Customer" value={typed.trim() === account ? typed : account} change={change} />;
}
