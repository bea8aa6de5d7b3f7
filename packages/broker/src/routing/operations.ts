/** The typed calls to a shard, each with its retry rule. Names, inputs and outputs are part of the peer protocol. */
import {
  type AckItems,
  type AckOutcome,
  type AppliedRequest,
  type GroupStart,
  type PartCopy,
  type PlacementInventory,
  type PortableGroup,
  type PushItems,
  type PushOutcome,
  pushHash,
  type SwitchesRecord,
  type TenantPlacements,
} from '../core/mod.ts';
import type { AuditList, AuditRequest, ReadyWatchOutcome, ReadyWatchRequest } from '../engine/mod.ts';
import {
  AuditNote,
  type ClusterView,
  type DeleteQueueOutcome,
  type Engine,
  type EphemeralDefinition,
  type Fence,
  type GroupOnQueue,
  type KnownNode,
  type KnownTenant,
  type LimitMessage,
  type LimitShare,
  type QuotaChange,
  type Reply,
  type SeekOutcome,
  type SeekRequest,
  type StreamCopy,
  type SwitchChange,
  type TenantList,
  type TenantView,
} from '../engine/mod.ts';
import { isIdempotentAck, isIdempotentPush } from './idempotence.ts';
import { answerWith, idempotent, once, type PeerCall, read, served, shardWide, unchanged } from './operation.ts';
import { copyAckOutcome, copyPushOutcome, withDues } from './parts.ts';

type Named<More> = { readonly name: string } & Readonly<More>;

/** `number` is the tenant's in shard 0, which tells it from a later one of the same name; 0 = no longer known there. */
export type PlacedTenant = Named<{ number: number }>;

/** Denied requests, for the audit log of their tenant. */
export interface RefusedRequests {
  readonly tenant: string;
  readonly facts: AuditNote['facts'];
  readonly count: number;
}

function noteRefused({ tenants }: Engine, { tenant, facts, count }: RefusedRequests, reply: Reply<object>): void {
  const audit = new AuditNote(facts);
  audit.add('requests', count);
  const note: Reply<object>['send'] = (failure) => {
    const caller = tenants.callerOf(tenant);
    if (failure !== null || caller === undefined) reply.send(failure);
    else tenants.note({ ...reply, caller: { ...caller, audit } });
  };
  // A shard learns of a tenant with its first request.
  if (tenants.callerOf(tenant) === undefined) tenants.create(tenant, { ...reply, send: note });
  else note(null);
}

/** A shard learns of a tenant with its first request, which a follower cannot store. */
function ephemeralDefinition(
  { ephemeral, tenants }: Engine,
  name: { readonly tenant: string; readonly queue: string; readonly mayCreate: boolean },
  reply: Reply<EphemeralDefinition | null>,
): void {
  const defining = { ...reply, encode: () => reply.encode(ephemeral.definition(name)) };
  if (!name.mayCreate || tenants.callerOf(name.tenant) !== undefined) tenants.note(defining);
  else tenants.create(name.tenant, defining);
}

/** An operation that may end this broker's leadership of the shard. */
function leadership<In, Out>(name: string, change: (view: ClusterView, input: In) => Promise<Out>): PeerCall<In, Out> {
  return served({ ...shardWide(once(name)), outlivesOwner: true }, (_, input: In, reply: Reply<Out>, { view }) =>
    change(view as ClusterView, input).then(
      (output) => answerWith(reply, output),
      ({ message }: Error) => reply.send({ ok: false, code: 'outcome_unknown', message }),
    ),
  );
}

const push: PeerCall<Omit<PushItems, 'hashes'>, PushOutcome> = {
  peer: { name: 'push', retry: isIdempotentPush, convertInput: unchanged, convertOutput: withDues },
  run: (engine, items, reply) =>
    engine.push(
      { ...items, hashes: new Uint32Array(items.count * pushHash.stride) },
      { ...reply, encode: (outcome) => reply.encode(copyPushOutcome(outcome)) },
    ),
};

const ack: PeerCall<{ readonly group: string; readonly items: AckItems }, AckOutcome> = {
  peer: {
    name: 'ack',
    retry: ({ items }) => isIdempotentAck(items),
    convertInput: unchanged,
    convertOutput: unchanged,
  },
  run: (engine, { group, items }, reply) =>
    engine.ack(group, items, { ...reply, encode: (outcome) => reply.encode(copyAckOutcome(outcome)) }),
};

export const operations = {
  push,
  /** A push with conditions has a name of its own, so that a member which would ignore them refuses it. */
  append: { ...push, peer: { ...push.peer, name: 'append' } },
  ack,
  /** Releases a lease that no client has seen. */
  handBack: served(idempotent('handBack'), (engine, leaseStamp: number, reply: Reply<null>) => {
    engine.handBack(leaseStamp, reply.caller);
    // An empty operation behind it responds once the release is durable, so the call is retried after a change of owner.
    engine.tenants.note({
      caller: { tenant: reply.caller.tenant },
      encode: () => reply.encode(null),
      send: reply.send,
    });
  }),

  tenant: served(read('tenant'), ({ tenants }, _: null, reply: Reply<TenantView | null>) => tenants.show(null, reply)),
  audit: served(read('audit'), ({ tenants }, request: AuditRequest, reply: Reply<AuditList>) =>
    tenants.auditEntries(request, reply),
  ),

  knownTenants: served(shardWide(read('knownTenants')), ({ tenants }, _: null, reply: Reply<readonly KnownTenant[]>) =>
    answerWith(reply, tenants.known()),
  ),
  inventory: served(shardWide(read('inventory')), ({ placements }, _: null, reply: Reply<PlacementInventory>) =>
    placements.inventory(reply),
  ),
  placements: served(shardWide(read('placements')), ({ placements }, name: string, reply: Reply<TenantPlacements>) =>
    placements.of(name, reply),
  ),
  fence: served(shardWide(idempotent('fence')), ({ placements }, fence: Fence, reply: Reply<null>) =>
    placements.fence(fence, reply),
  ),
  appliedRequests: served(
    { ...read('appliedRequests'), withoutTenant: [] },
    ({ placements }, after: string | null, reply: Reply<readonly AppliedRequest[]>) =>
      placements.appliedRequests(after, reply),
  ),
  adoptRequests: served(
    idempotent('adoptRequests'),
    ({ placements }, requests: readonly AppliedRequest[], reply: Reply<null>) =>
      placements.adoptRequests(requests, reply),
  ),
  listTenants: served(
    shardWide(read('listTenants')),
    ({ tenants }, page: { limit: number; after: string }, reply: Reply<TenantList>) => tenants.list(page, reply),
  ),
  showTenant: served(shardWide(read('showTenant')), ({ tenants }, name: string, reply: Reply<TenantView | null>) =>
    tenants.show(name, reply),
  ),
  changeQuota: served(
    shardWide(idempotent('changeQuota')),
    ({ tenants }, { name, change }: Named<{ change: QuotaChange }>, reply: Reply<TenantView>) =>
      tenants.changeQuota(name, change, reply),
  ),
  /** Unlike `changeQuota`, it creates no tenant. */
  copyQuota: served(
    shardWide(idempotent('copyQuota')),
    ({ tenants }, { name, change }: Named<{ change: QuotaChange }>, reply: Reply<object>) => {
      const caller = tenants.callerOf(name);
      if (caller === undefined) answerWith(reply, {});
      else tenants.changeQuota(name, change, { ...reply, caller });
    },
  ),
  shareLimits: served(
    shardWide(idempotent('shareLimits')),
    ({ tenants }, { name, message }: Named<{ message: LimitMessage }>, reply: Reply<readonly LimitShare[]>) => {
      const caller = tenants.callerOf(name);
      if (caller === undefined || tenants.shareLimits === undefined) answerWith(reply, []);
      else tenants.shareLimits(message, { ...reply, caller });
    },
  ),
  deleteTenant: served(
    shardWide(once('deleteTenant')),
    ({ tenants }, { name }: PlacedTenant, reply: Reply<{ existed: boolean }>) => tenants.delete(name, reply),
  ),
  noteRefused: served(shardWide(once('noteRefused')), noteRefused),
  ephemeralDefinition: served(shardWide(idempotent('ephemeralDefinition')), ephemeralDefinition),
  handOver: leadership('handOver', (view, to: string) => view.handOver(to)),
  remove: leadership('remove', (view, node: KnownNode) => view.remove(node)),
};

/** The calls that the kernel makes by name. A feature may serve one: its operation then takes its `peer` from here. */
export const kernelCalls = {
  ...operations,
  checkDelete: { peer: read<string, object>('checkDelete') },
  deleteQueue: {
    peer: { ...idempotent<string, DeleteQueueOutcome>('deleteQueue'), withoutTenant: { existed: false } },
  },
  spreadOf: {
    peer: {
      ...read<
        string,
        {
          readonly shards: number;
          readonly separator?: string;
          readonly deletedFilters?: readonly string[];
          readonly copy?: PartCopy;
        }
      >('spreadOf'),
      withoutTenant: { shards: 0 },
    },
  },
  seek: { peer: once<SeekRequest, SeekOutcome>('seek') },
  introduce: { peer: idempotent<GroupOnQueue & { readonly start?: GroupStart }, object>('introduce') },
  watchReady: { peer: read<ReadyWatchRequest, ReadyWatchOutcome>('watchReady') },
  registrations: { peer: read<string, readonly PortableGroup[]>('registrations') },
  adopt: {
    peer: idempotent<
      {
        readonly queue: string;
        readonly records: readonly PortableGroup[];
        readonly deletedFilters?: readonly string[];
        readonly copy?: PartCopy;
      },
      { readonly isOtherQueue?: boolean }
    >('adopt'),
  },
  findStream: { peer: read<string | number, StreamCopy>('findStream') },
  adoptStream: {
    peer: {
      ...idempotent<StreamCopy, { readonly changed: boolean }>('adoptStream'),
      withoutTenant: { changed: false },
    },
  },
  switchFeatures: { peer: shardWide(idempotent<SwitchChange, SwitchesRecord>('switchFeatures')) },
};

export type OperationName = keyof typeof kernelCalls;
export type Input<Name extends OperationName> = Parameters<(typeof kernelCalls)[Name]['peer']['convertInput']>[0];
export type Output<Name extends OperationName> = ReturnType<(typeof kernelCalls)[Name]['peer']['convertOutput']>;
