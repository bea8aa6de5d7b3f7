/** The table of alerts, one line each. */
import { pauseText, readJobAlerts } from '@lanemq/client/operator';
import { useRef } from 'preact/hooks';
import { accountLink, linkTo } from '../frame/place.ts';
import { jobAdmin, jobsLink, useApplication, usePauses } from '../jobs/questions.ts';
import { useLive } from '../live/poller.ts';
import {
  useCluster,
  useGroups,
  useMetrics,
  useNewestDeadLetters,
  useQueues,
  useStuckLanes,
} from '../live/questions.ts';
import { Mark } from '../parts/mark.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Sentence, Time } from '../parts/time.tsx';
import { counted } from '../parts/words.ts';
import { type Need, needsOf } from './needs.ts';

const laggingMillis = 10_000;
const jobAlertsMillis = 6000;

/** Undefined until they are known. If they cannot be read, their queues get the alerts of plain messages. */
function useJobAlerts(): { readonly jobAlerts: Need[]; readonly taskQueues: readonly string[] } | undefined {
  const groups = useGroups().value.value;
  const live = useApplication();
  const application = live.value.value;
  const pauses = usePauses(application);
  const alerts = useLive(
    JSON.stringify(['job alerts', groups && application?.queues]),
    async () => groups && application && readJobAlerts(jobAdmin.value, application, groups),
    jobAlertsMillis,
  );
  const awaited = application === undefined ? [live] : [pauses, alerts];
  if (awaited.some(({ value, failure }) => value.value === undefined && failure.value === null)) return undefined;
  const paused = (pauses.value.value ?? []).map((pause): Need => {
    const {
      customer,
      queues: [queue],
      pausedAt: since,
    } = pause;
    const link = customer === null ? accountLink(queue, '_') : jobsLink({ account: customer });
    const text = pauseText(pause, customer === null ? undefined : 'The customer is');
    return { key: queue, link, state: 'paused', name: customer ?? queue, text, since };
  });
  const others = (alerts.value.value ?? []).map(({ filter, ...alert }) => ({
    ...alert,
    link: jobsLink(filter),
    name: filter.task ?? filter.queue,
  }));
  // The list of jobs shows only the first alerts, and many pauses must not hide a failure.
  paused.sort((a, b) => String(b.since).localeCompare(String(a.since)));
  return {
    jobAlerts: paused.toSpliced(1, 0, ...others),
    taskQueues: (alerts.value.value && application?.queues) ?? [],
  };
}

function useNeeds(): Need[] | undefined {
  const queues = useQueues().value.value;
  const groups = useGroups().value.value;
  const rankings = useStuckLanes().value.value;
  const lagging = useLive('lagging', ({ admin }) => admin.getLaggingConsumers(60), laggingMillis).value.value ?? [];
  const newestDead = useNewestDeadLetters(queues ?? []).value.value ?? [];
  const health = useLive('health', ({ admin }) => admin.health()).value.value;
  const diskShare = Number(useMetrics().value.value?.figures['diskUsedRatio'] ?? 0);
  const cluster = useCluster();
  const [tierAlerts, moves] = [cluster?.tier?.alerts ?? [], cluster?.placement?.moves ?? []];
  const jobs = useJobAlerts();
  if (queues === undefined || groups === undefined || rankings === undefined || jobs === undefined) return undefined;
  const facts = { queues, groups, rankings, lagging, newestDead, diskShare, tierAlerts, moves };
  return needsOf({ ...facts, ...jobs, detail: health?.detail ?? '', concerns: health?.concerns ?? [] });
}

/** With `max`, it shows only the first alerts, and nothing if there are none. */
export function Alerts({ max }: { readonly max?: number }) {
  // A new queue makes the alerts unknown for a moment.
  const known = useRef<Need[] | undefined>(undefined);
  known.current = useNeeds() ?? known.current;
  const needs = known.current;
  if (max !== undefined && !needs?.length) return null;
  return (
    <Table
      title={needs?.length ? counted(needs.length, 'alert') : 'Alerts'}
      rows={needs?.slice(0, max)}
      keyOf={({ link, state, key }) => `${state} ${link} ${key}`}
      beside={max !== undefined && (needs?.length ?? 0) > max && <a href={linkTo(['overview'])}>Show all</a>}
      columns={[
        {
          name: 'Resource',
          cell: ({ link, state, name }: Need) => (
            <span class="state">
              <Mark state={state} /> <RowLink to={link}>{name}</RowLink>
            </span>
          ),
        },
        {
          name: 'Why',
          kind: 'text',
          cell: ({ text }) => (
            <span class="alert" title={text}>
              <Sentence text={text} />
            </span>
          ),
        },
        { name: 'When', cell: ({ since }) => <Time at={since} /> },
      ]}
      empty="No alerts."
    />
  );
}
