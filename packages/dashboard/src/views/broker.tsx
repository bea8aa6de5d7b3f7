/** The broker itself: whether disk and memory last, what it refused, and a report for an issue. */

import { copyText } from '../frame/command.tsx';
import { say } from '../frame/notices.tsx';
import { linkTo } from '../frame/place.ts';
import { signIn } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { useCluster, useMetrics } from '../live/questions.ts';
import { Allowed, useWhoAmI } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Failure } from '../parts/failure.tsx';
import { Figure } from '../parts/figure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Table } from '../parts/table.tsx';
import { count, counted, duration, percent, size } from '../parts/words.ts';

type Metrics = Readonly<Record<string, unknown>>;

/** Every number of the answer, with the names of the objects around it before its own. */
function numbersIn(metrics: Metrics, before = ''): { readonly name: string; readonly value: number }[] {
  return Object.entries(metrics).flatMap(([name, value]) => {
    if (typeof value === 'number') return [{ name: before + name, value }];
    return typeof value === 'object' && value !== null ? numbersIn(value as Metrics, `${before}${name}.`) : [];
  });
}

function TieredStorage() {
  const tier = useCluster()?.tier;
  if (tier === undefined) return null;
  return (
    <section class="table" aria-label="Tiered storage">
      <h2>Tiered storage</h2>
      {tier.alerts.map((alert) => (
        <p key={alert}>{alert}</p>
      ))}
      <dl class="figures">
        <Figure name="Local" value={size(tier.localBytes)} unit={`of ${size(tier.budgetBytes)}`} />
        <Figure name="Bucket" value={size(tier.remoteBytes)} unit={`in ${counted(tier.objects, 'object')}`} />
        <Figure
          name="Upload lag"
          value={size(tier.uploadLagBytes)}
          unit={tier.uploadLagBytes === 0 ? '' : `for ${duration(tier.uploadLagSeconds)}`}
        />
        <Figure name="Failed requests" value={count(tier.errors)} />
      </dl>
    </section>
  );
}

function Shards() {
  const { shards, placement } = useCluster() ?? {};
  if (shards === undefined) return null;
  const moveOf = (shard: number): string => {
    const { from = [], to = [] } = placement?.moves.find((move) => move.shard === shard) ?? {};
    const steps = [to.length > 0 && `copy to ${to.join(', ')}`, from.length > 0 && `delete from ${from.join(', ')}`];
    return steps.filter(Boolean).join(', then ');
  };
  return (
    <Table
      title="Shards"
      rows={shards}
      keyOf={({ shard }) => String(shard)}
      columns={[
        { name: 'Shard', cell: ({ shard }) => shard },
        { name: 'Leader', cell: ({ leaderId }) => leaderId ?? 'none' },
        {
          name: 'Replicas',
          kind: 'text',
          cell: ({ members }) =>
            members
              .map(({ nodeId, reachable }) => (reachable ? nodeId : `${nodeId} (down)`))
              .sort()
              .join(', '),
        },
        { name: 'Pending', cell: ({ shard }) => moveOf(shard) },
      ]}
      empty=""
    />
  );
}

export function BrokerView() {
  const health = useLive('health', ({ admin }) => admin.health());
  const metrics = useMetrics().value.value?.figures;
  const caller = useWhoAmI().value.value;
  const state = health.value.value;
  const numbers = metrics === undefined ? undefined : numbersIn(metrics);
  const figure = (name: string): number | undefined => numbers?.find((each) => each.name === name)?.value;
  const shown = (name: string, text: (value: number) => string): string | undefined => {
    const value = figure(name);
    return value === undefined ? undefined : text(value);
  };
  const report = async (): Promise<void> => {
    await copyText(JSON.stringify({ page: location.hash, health: state, metrics }, null, 2));
    say('Report copied. It contains metrics and versions, but no names or payloads.');
  };
  return (
    <>
      <Heading title={state === undefined ? 'Broker' : `The broker is ${state.status}`}>
        <Allowed right="admin">
          <a class="button" href={linkTo(['changes'])}>
            Audit log
          </a>
        </Allowed>
        <ActionButton run={report}>Copy a report</ActionButton>
        {caller?.authentication === true && (
          <button type="button" onClick={() => signIn(null)}>
            Sign out
          </button>
        )}
      </Heading>
      <Failure of={health} />
      {state?.detail !== undefined && state.detail !== '' && <p class="sentence">{state.detail}</p>}
      {caller?.authentication === true && (
        <p>
          Signed in as {caller.subject ?? 'an unnamed user'}, with the {caller.grants ? 'grants' : 'role'}{' '}
          {(caller.grants ?? caller.roles).join(', ') || 'none'}.
        </p>
      )}
      <dl class="figures">
        <Figure name="Version" value={state?.lanemq} />
        <Figure name="Uptime" value={shown('uptime', duration)} />
        <Figure name="Memory" value={shown('memory.rss', size)} />
        <Figure
          name="Disk"
          value={shown('diskUsedRatio', percent)}
          unit={figure('diskFull') === 1 ? 'full: pushes are refused' : 'used'}
        />
        <Figure name="Log" value={shown('logTail', size)} unit="written" />
        <Figure name="Lanes" value={shown('partitions', count)} />
        <Figure name="Leases" value={shown('leases', count)} />
        <Figure name="Connections" value={shown('http.openConnections', count)} />
      </dl>
      <Shards />
      <TieredStorage />
      <Table
        title="All metrics"
        rows={numbers}
        keyOf={({ name }) => name}
        columns={[
          { name: 'Name', cell: ({ name }) => <code>{name}</code> },
          {
            name: 'Value',
            kind: 'figure',
            cell: ({ value }) => (Number.isInteger(value) ? count(value) : value.toFixed(2)),
          },
        ]}
        empty="No metrics available."
      />
    </>
  );
}
