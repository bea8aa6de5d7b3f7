/** What the navigation leads to. On small screens, what few people need every day stands behind *More*. */
import type { WhoAmI } from '@lanemq/protocol';
import { hasGrant, useWhoAmI } from '../live/rights.tsx';

export interface Entry {
  readonly name: string;
  /** First part of the address; '' = the first view. */
  readonly path: string;
}

export const dailyEntries: readonly Entry[] = [
  { name: 'Overview', path: '' },
  { name: 'Queues', path: 'queues' },
  { name: 'Groups', path: 'groups' },
  { name: 'DLQ', path: 'dead' },
  { name: 'Delayed', path: 'due' },
];

/** Operators see all tenants, and the others their own, if they have one. */
function seesTenants({ tenant, access }: WhoAmI): boolean {
  return tenant !== null || access.includes('admin');
}

/** The further entries that the caller may see. */
export function useFurtherEntries(): readonly Entry[] {
  const caller = useWhoAmI().value.value;
  const isScoped = caller?.grants !== undefined;
  return [
    ...(isScoped && !hasGrant(caller, 'keys') ? [] : [{ name: 'Keys', path: 'keys' }]),
    { name: 'Ephemeral', path: 'ephemeral' },
    // Only a role can list the namespaces of queue/v1.
    ...(isScoped ? [] : [{ name: 'Queue/v1', path: 'v1' }]),
    ...(caller !== undefined && !isScoped && seesTenants(caller) ? [{ name: 'Tenants', path: 'tenants' }] : []),
    { name: 'Broker', path: 'broker' },
  ];
}

/** True when the view at `path` belongs to the entry. */
export function leadsTo(entry: Entry, path: string): boolean {
  return entry.path === path || (entry.path === 'broker' && path === 'changes');
}
