/** What the navigation leads to. Features without data are under *More*, as are the further entries on small screens. */
import type { OperatorClient } from '@lanemq/client/operator';
import type { WhoAmI } from '@lanemq/protocol';
import { useApplication } from '../jobs/questions.ts';
import { useLive } from '../live/poller.ts';
import { useQueues } from '../live/questions.ts';
import { hasGrant, useWhoAmI } from '../live/rights.tsx';

export interface Entry {
  readonly name: string;
  /** First part of the address. */
  readonly path: string;
}

interface Feature extends Entry {
  /** Lists some of its data. */
  readonly sample: (client: OperatorClient) => Promise<readonly unknown[]>;
}

const featuresMillis = 30_000;
const named = (...names: string[]): Entry[] => names.map((name) => ({ name, path: name.toLowerCase() }));
const taskEntries = named('Jobs', 'Tasks', 'Schedules', 'Workers');
const commonEntries = named('Overview', 'Queues');
const feedEntries = named('Feed');
const messageEntries = [...named('Groups'), { name: 'DLQ', path: 'dead' }, { name: 'Delayed', path: 'due' }];

/** Those that the caller may see. */
function featuresOf(caller: WhoAmI): Feature[] {
  const isScoped = caller.grants !== undefined;
  const features: (Feature | false)[] = [
    (!isScoped || hasGrant(caller, 'keys')) && {
      name: 'Keys',
      path: 'keys',
      sample: async ({ admin }) => [
        ...(await admin.listKeyNamespaces()).namespaces.filter(({ namespace }) => !namespace.startsWith('lanemq-')),
        ...(await admin.listLocks({ limit: 1 })).locks,
      ],
    },
    {
      name: 'Ephemeral',
      path: 'ephemeral',
      sample: async () => (await (await import('../live/client.ts')).client.value.ephemeral.queues()).queues,
    },
    // Only a role can list the namespaces of queue/v1.
    !isScoped && { name: 'Queue/v1', path: 'v1', sample: ({ admin }) => admin.listDatabasesV1() },
    // Operators see all tenants, and the others their own, if they have one.
    !isScoped &&
      (caller.tenant !== null || caller.access.includes('admin')) && {
        name: 'Tenants',
        path: 'tenants',
        sample: async ({ admin }) =>
          caller.tenant === null ? (await admin.listTenants({ limit: 2 })).tenants.slice(1) : [caller.tenant],
      },
  ];
  return features.filter((feature) => feature !== false);
}

export function useEntries(): Record<'daily' | 'further' | 'unused', readonly Entry[]> {
  const caller = useWhoAmI().value.value;
  const taskQueues = useApplication().value.value?.queues ?? [];
  const hasMessages = useQueues().value.value?.some(({ name }) => !taskQueues.includes(name));
  const features = caller === undefined ? [] : featuresOf(caller);
  const hasData = useLive(
    JSON.stringify(['features', features]),
    (client) =>
      Promise.all(
        features.map(({ sample }) =>
          sample(client).then(
            (rows) => rows.length > 0,
            () => false,
          ),
        ),
      ),
    featuresMillis,
  ).value.value;
  const used = [...features.filter((_, at) => hasData?.[at]), ...named('Broker')];
  const hasTasks = taskQueues.length > 0;
  const daily = hasTasks ? taskEntries : [...commonEntries, ...messageEntries];
  const further = hasTasks
    ? [...commonEntries, ...(hasMessages ? [...messageEntries, ...feedEntries] : []), ...used]
    : [...feedEntries, ...used];
  const unused = [...taskEntries, ...messageEntries, ...feedEntries, ...features].filter(
    (entry) => ![...daily, ...further].includes(entry),
  );
  return { daily, further, unused };
}

/** True when the view at `path` belongs to the entry. */
export function leadsTo(entry: Entry, path: string): boolean {
  return entry.path === path || (entry.path === 'broker' && path === 'changes');
}
