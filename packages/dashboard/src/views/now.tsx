/** The overview: alerts, key metrics and lane activity. */
import type { GroupRow, QueueRow } from '@lanemq/protocol';
import { linkTo } from '../frame/place.ts';
import { useApplication } from '../jobs/questions.ts';
import { brokerUrl } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { useGroups, useMetrics, useQueues, useStuckLanes } from '../live/questions.ts';
import { Failure } from '../parts/failure.tsx';
import { Figure } from '../parts/figure.tsx';
import { count, rate } from '../parts/words.ts';
import { Alerts } from './alerts.tsx';
import { Tracks } from './tracks.tsx';

const seriesMillis = 30_000;
const pointsShown = 60;

export function NowView() {
  const queues = useQueues();
  const groups = useGroups();
  const stuck = useStuckLanes();
  const health = useLive('health', ({ admin }) => admin.health());
  const taskQueues = useApplication().value.value?.queues ?? [];
  const hasMessages = queues.value.value?.some(({ name }) => !taskQueues.includes(name));
  if (queues.value.value?.length === 0) return <Beginning />;
  return (
    <>
      <header class="heading">
        <h1>{health.value.value?.detail || 'Overview'}</h1>
      </header>
      <Failure of={queues} />
      <Alerts />
      <Figures
        groups={groups.value.value}
        taskQueues={queues.value.value?.filter(({ name }) => taskQueues.includes(name))}
      />
      {hasMessages && <Tracks rankings={stuck.value.value?.filter(({ queue }) => !taskQueues.includes(queue)) ?? []} />}
    </>
  );
}

interface FiguresFacts {
  readonly groups: readonly GroupRow[] | undefined;
  readonly taskQueues: readonly QueueRow[] | undefined;
}

function Figures({ groups, taskQueues = [] }: FiguresFacts) {
  const series = useLive('series', ({ admin }) => admin.getSeries(), seriesMillis);
  const metrics = useMetrics();
  const overview = useLive('overview', ({ admin }) => admin.getOverview());
  const past = (series.value.value?.points ?? []).slice(-pointsShown);
  const minute = past.at(-1);
  // A scoped token has no metrics.
  const rates =
    useRates(metrics.value.value) ?? (minute && { pushed: minute.pushed / 60, settled: minute.completed / 60 });
  const { deadLetter } = overview.value.value?.messages ?? {};
  // Messages that no group reads wait for nobody, but jobs wait for the first worker.
  const unserved = taskQueues
    .filter(({ name }) => !groups?.some(({ queueName }) => queueName === name))
    .reduce((sum, { messages }) => sum + messages.pending, 0);
  const waiting = groups?.reduce((sum, { totalLag }) => sum + totalLag, unserved);
  return (
    <dl class="figures">
      <Figure
        name="Pushed"
        value={rates && rate(rates.pushed)}
        unit="per second"
        past={past.map(({ pushed }) => pushed)}
        to={linkTo(['queues'])}
      />
      <Figure
        name="Acked"
        value={rates && rate(rates.settled)}
        unit="per second"
        past={past.map(({ completed }) => completed)}
        to={linkTo(['groups'])}
      />
      <Figure
        name="Backlog"
        value={waiting === undefined ? undefined : count(waiting)}
        unit="across groups"
        past={past.map(({ pending }) => pending)}
        to={linkTo(['groups'])}
      />
      <Figure
        name="Dead letters"
        value={deadLetter === undefined ? undefined : count(deadLetter)}
        past={past.map(({ dead }) => dead)}
        to={linkTo(['dead'])}
      />
    </dl>
  );
}

type Metrics = NonNullable<ReturnType<typeof useMetrics>['value']['value']>;

interface Totals {
  readonly pushed: number;
  readonly settled: number;
  readonly at: number;
}

const totals: Totals[] = [];
const averagedMillis = 10_000;

/** Numbers per second over the last ten seconds, from totals that only rise; undefined: there are no two totals yet. */
function useRates(latest: Metrics | undefined): { readonly pushed: number; readonly settled: number } | undefined {
  const before = totals.at(-1);
  if (latest !== undefined && latest.at !== before?.at) {
    const { figures, at } = latest;
    const now: Totals = { pushed: Number(figures['pushedRecords']), settled: Number(figures['ackedItems']), at };
    // Earlier samples are dropped if the broker has restarted, or if the view was hidden for long.
    if (before !== undefined && (now.pushed < before.pushed || at - before.at > 2 * averagedMillis)) totals.length = 0;
    totals.push(now);
    while (totals.length > 2 && at - totals[1].at >= averagedMillis) totals.shift();
  }
  const [first] = totals;
  const last = totals.at(-1);
  if (last === undefined || last === first) return undefined;
  const seconds = (last.at - first.at) / 1000;
  return { pushed: (last.pushed - first.pushed) / seconds, settled: (last.settled - first.settled) / seconds };
}

function Beginning() {
  const api = `${brokerUrl}/api/v1`;
  return (
    <>
      <header class="heading">
        <h1>No queues yet</h1>
      </header>
      <p>
        Jobs appear here once you enqueue one, or start a worker. Or push a message, and pop it as the consumer group
        billing:
      </p>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: lines that are wider than the box are scrolled by keys */}
      <pre tabIndex={0}>
        {`B=${api}
curl -s $B/push -d '{"items":[{"queue":"orders","partition":"customer-42","payload":{"order":9137}}]}'
curl -s "$B/pop/queue/orders?consumerGroup=billing&subscriptionMode=all"`}
      </pre>
    </>
  );
}
