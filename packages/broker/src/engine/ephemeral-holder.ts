/** A shard as the holder of ephemeral queues in a cluster. These values are part of the peer protocol. */
import type { EphemeralDrops, EphemeralQueueRow } from '@lanemq/protocol';
import type { Refusal, RequestId } from '../core/mod.ts';

/** Times are relative to the moment of the snapshot, since members have different clocks. */
export interface EphemeralSnapshot {
  readonly incarnation: string;
  readonly last: number;
  readonly goneThrough: number;
  readonly isFollowed: boolean;
  readonly drops: EphemeralDrops;
  readonly partitions: readonly string[];
  /** Per message: sequence, index of its partition, bytes, age in ms, groups that wait for it, 1 if settled. */
  readonly messages: Float64Array;
  readonly payloads: Uint8Array;
  /** Sequences of the messages that are kept only for followers, in eviction order. */
  readonly spare: Float64Array;
  readonly groups: readonly EphemeralGroupSnapshot[];
  /** Of a part, the time of day. Its messages must age on the way, to keep their order among those of other parts. */
  readonly takenAtMs?: number | undefined;
}

export interface EphemeralGroupSnapshot {
  readonly name: string;
  readonly skipped: number;
  readonly next: number;
  readonly nextOf: readonly (readonly [partition: string, next: number])[];
  /** The oldest lease first. `leaseMs` is null for a message that is to be delivered again. */
  readonly deliveries: readonly (readonly [sequence: number, attempts: number, leaseMs: number | null])[];
}

/** A queue within its shard. All members know a tenant by the same number. */
export interface EphemeralName {
  readonly number: number;
  readonly queue: string;
}

export interface HeldEphemeral extends EphemeralName {
  readonly tenant: string;
  readonly isTombstone: boolean;
}

export interface EphemeralClearing extends EphemeralName {
  readonly isDeleted: boolean;
  /** Somebody follows the whole queue, so a deleted part stays in memory, empty. */
  readonly isFollowed?: boolean;
  /** A failed member may return with an older copy. */
  readonly leavesTombstone?: boolean;
  readonly request?: RequestId | undefined;
}

/** What one member has of a queue. */
export interface EphemeralCopy {
  readonly snapshot: EphemeralSnapshot | null;
  /** The tombstone: incarnations before this timestamp were reset or deleted. 0 = there is none. */
  readonly clearedUs: number;
  /** The member holds other parts of the queue, or has just handed some over. */
  readonly hasParts?: boolean;
}

/** What the log says about a queue. */
export interface EphemeralDefinition {
  readonly number: number;
  /** Equal for equal declarations. */
  readonly declaration: string;
}

/** What a tenant uses on one or more members. */
export interface EphemeralUse {
  readonly number: number;
  readonly bytes: number;
  /** Of `bytes`, what is kept only for followers. Counted only under a quota of bytes. */
  readonly spare?: number;
  readonly queues: number;
  /** Counted only under a quota of queues. */
  readonly undeclared: number;
  readonly waiting: number;
  /** Messages since the previous report, under a rate quota. */
  readonly pushed: number;
}

/** A call to the part named `queue`: see runtime/ephemeral/part-calls.ts. */
export interface PartCall extends EphemeralName {
  readonly tenant: string;
  readonly name: string;
  readonly input: unknown;
  readonly isRepeatable: boolean;
}

export interface PostedCall {
  readonly id: number;
  readonly call: PartCall;
}

export interface EphemeralHolder {
  /** Waits for calls that this shard wants delivered. Resolves with none when it closes. */
  posted(_: null): Promise<PostedCall[]>;
  delivered(answer: { readonly id: number; readonly result: unknown }): void;
  /** Resolves with the result or a refusal. */
  servePart(call: PartCall): Promise<unknown>;
  isSplit(name: EphemeralName): boolean;
  /** Null = this member's state lacks the tenant, or is not open. */
  definition(name: { readonly tenant: string; readonly queue: string }): EphemeralDefinition | null;
  /** The queues and tombstones in memory; false = there are some, but the state is not open. */
  held(_: null): HeldEphemeral[] | false;
  /** Removes a queue. Its open pops, and requests still on their way, get `owner_moved`. */
  give(name: EphemeralName): EphemeralCopy | null;
  /** Serves the queue from now on. Of several copies the newest wins. Returns false if one was dropped for lack of memory. */
  adopt(given: EphemeralName & { readonly copies: readonly EphemeralCopy[] }): boolean;
  /** Resets or deletes the contents. Returns the number of dropped messages; null = the queue is not in memory. */
  clear(clearing: EphemeralClearing): Promise<number | null | Refusal>;
  /** The tenant's queues in memory, and the bytes of all tenants. */
  rows(tenant: string): { readonly rows: EphemeralQueueRow[]; readonly bytes: number };
  /** Takes the use of the other members, and returns its own. */
  share(others: readonly EphemeralUse[]): EphemeralUse[];
}
