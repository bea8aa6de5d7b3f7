/** The registry: every operation that other shards and brokers may call, by peer name. */

import { type PeerCall, servedByEngine } from '../routing/operation.ts';
import { operations as kernel } from '../routing/operations.ts';
import * as accounts from './accounts/operations.ts';
import * as actionbase from './actionbase/operations.ts';
import * as analytics from './analytics/operations.ts';
import * as browse from './browse/operations.ts';
import * as deadLetters from './dead-letters/operations.ts';
import * as delayed from './delayed/operations.ts';
import * as diagnostics from './diagnostics/operations.ts';
import * as feed from './feed/operations.ts';
import * as fetch from './fetch/operations.ts';
import * as groups from './groups/operations.ts';
import * as jobs from './jobs/operations.ts';
import * as kv from './kv/operations.ts';
import * as locks from './locks/operations.ts';
import * as logs from './logs/operations.ts';
import * as partitions from './partitions/operations.ts';
import * as pops from './pops/operations.ts';
import * as queues from './queues/operations.ts';
import * as streams from './streams/operations.ts';
import * as timers from './timers/operations.ts';
import * as workers from './workers/operations.ts';

const features = [
  accounts,
  actionbase,
  analytics,
  browse,
  deadLetters,
  delayed,
  diagnostics,
  feed,
  fetch,
  groups,
  jobs,
  kv,
  locks,
  logs,
  partitions,
  pops,
  queues,
  streams,
  timers,
  workers,
];

const calls = [
  ...Object.values(kernel),
  ...features.flatMap((feature) => Object.values(feature).flatMap(servedByEngine)),
] as PeerCall[];

export const operations: ReadonlyMap<string, PeerCall> = new Map(calls.map((call) => [call.peer.name, call]));
const shadowed = calls.find((call) => operations.get(call.peer.name) !== call);
if (shadowed) throw new Error(`two operations have the peer name ${shadowed.peer.name}`);
