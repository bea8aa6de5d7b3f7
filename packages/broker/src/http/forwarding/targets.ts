/** Resolves the target of a route for a tenant with spread queues. All requests of other tenants go to their home shard. */
import { escapeAccount } from '@lanemq/protocol';
import type { Route, Way } from '../call.ts';
import { ConfigureEverywhere, DeleteEverywhere } from './spread-changes.ts';
import type { SpreadRequest } from './spread-request.ts';

export function wayOf(spread: SpreadRequest): Way {
  const { call, route, routing, tenant } = spread;
  switch (route.target) {
    case 'tenant':
      return tenant.home;
    case 'partition': {
      const at = partitionIndex(route);
      return spread.shardOfLane(call.names[at - 1], call.names[at] || 'Default');
    }
    case 'id':
      return routing.map.shardOfText(routing.engine.identity, call.names[0], tenant.home);
    case 'node':
    case 'body':
      return 'here';
    case 'all':
      return 'coordinator';
    default:
      return (route.target as (spread: SpreadRequest) => Way)(spread);
  }
}

/** Position of the partition among the names of a path. The queue precedes it. */
function partitionIndex({ path }: Route): number {
  return path.slice(0, path.indexOf('/partitions/*')).split('*').length - 1;
}

/** True if a name may mean two accounts, so that their shards must be asked which of them exists. */
export function comparesAccounts(name: string): boolean {
  return name !== '' && escapeAccount(name) !== name;
}

/** An account is placed like a partition of its name. */
export function accountShard(spread: SpreadRequest): Way {
  const [queue, account] = spread.call.names;
  return comparesAccounts(account) ? 'coordinator' : spread.shardOfLane(queue, account);
}

/** Without a separator, the partitions of an account are in all shards. */
export function deletedAccount(spread: SpreadRequest): Way {
  const { call, tenant } = spread;
  const [queue] = call.names;
  return tenant.queues.has(queue) && !tenant.separators.has(queue) ? 'coordinator' : accountShard(spread);
}

/** Applies to every tenant, because the body may ask for its first spread queue. */
export function configuredQueue(spread: SpreadRequest): Way {
  return () => new ConfigureEverywhere(spread).start();
}

export function deletedQueue(spread: SpreadRequest): Way {
  const { call, routing, tenant } = spread;
  if (!tenant.queues.has(call.names[0])) return tenant.home;
  const isDryRun = call.query.split('&').includes('dryRun=true');
  return isDryRun || !routing.router.isOwner(0) ? 'coordinator' : () => new DeleteEverywhere(spread).start();
}
