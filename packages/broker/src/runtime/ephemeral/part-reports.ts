/** What a part tells the home of its queue, and how the reports of all parts add up. */
import type { EphemeralDepth } from '@lanemq/protocol';
import type { EphemeralQueue } from './ephemeral-queue.ts';
import type { EphemeralMessage } from './message-list.ts';
import { type CopiedMessage, type Idleness, type PartQuestion, type PartReport, sizeBy } from './part-calls.ts';

/** Redeliveries go first, so they are reported as decades older than they are. */
const redeliveryLeadMs = 1e12;

/** @param originMs the time of day at which `nowMs` was 0 */
export function reportOf(
  queue: EphemeralQueue,
  { wanted, copiesAfter, isSync, untilMs = Number.POSITIVE_INFINITY }: PartQuestion,
  nowMs: number,
  originMs: number,
): PartReport {
  const { incarnation, messages, groups } = queue;
  const isInTime = ({ arrivedMs }: EphemeralMessage): boolean => originMs + arrivedMs <= untilMs;
  const available = new Map<string, Float64Array>();
  for (const [name, max] of wanted) {
    const group = groups.get(name);
    const found = group?.available(null, messages, max).filter(isInTime) ?? [];
    if (found.length > 0)
      available.set(
        name,
        Float64Array.from(found, (each) => originMs + each.arrivedMs - (group?.hasGot(each) ? redeliveryLeadMs : 0)),
      );
  }
  const copies: CopiedMessage[] = [];
  let hasMissed = false;
  let end = queue.last;
  if (copiesAfter !== null) {
    const after = copiesAfter.incarnation === incarnation ? copiesAfter.sequence : queue.resetThrough;
    hasMissed = queue.goneThrough > after || ![incarnation, ''].includes(copiesAfter.incarnation);
    messages.visit(after + 1, (message) => {
      const { sequence, partition, block, start, bytes, arrivedMs } = message;
      if (!isInTime(message)) {
        end = sequence - 1;
        return false;
      }
      const payload = new Uint8Array(block.bytes.subarray(start, start + bytes));
      copies.push({
        origin: { incarnation, sequence },
        partition: partition.name,
        bytes: payload,
        atMs: originMs + arrivedMs,
        ageMs: nowMs - arrivedMs,
      });
      return true;
    });
  }
  return {
    atMs: originMs + nowMs,
    version: queue.version,
    firm: sizeBy((unit) => Math.max(queue.firmSize[unit], queue.allowance?.firm[unit] ?? 0)),
    own: queue.ownSize,
    inheritedThrough: queue.inheritedThrough,
    first: messages.oldest?.sequence ?? queue.last + 1,
    idle: isSync ? idlenessOf(queue, nowMs) : null,
    tickets: [...(queue.tickets ?? [])],
    available,
    copies,
    hasMissed,
    end: { incarnation, sequence: end },
  };
}

/** When the last of the reported messages was pushed. */
export function newestIn({ copies, available }: PartReport): number {
  return Math.max(copies.at(-1)?.atMs ?? 0, ...[...available.values()].map((times) => times.at(-1) ?? 0));
}

function idlenessOf(queue: EphemeralQueue, nowMs: number): Idleness {
  return {
    queue: nowMs - queue.lastUsedMs,
    followers: queue.isFollowed ? nowMs - queue.lastFollowedMs : Number.POSITIVE_INFINITY,
    groups: new Map([...queue.groups].map(([name, { lastUsedMs }]) => [name, nowMs - lastUsedMs])),
  };
}

export function leastIdle(all: readonly Idleness[]): Idleness {
  return {
    queue: Math.min(...all.map(({ queue }) => queue)),
    followers: Math.min(...all.map(({ followers }) => followers)),
    groups: new Map(all.flatMap(({ groups }) => [...groups]).sort((a, b) => b[1] - a[1])),
  };
}

/** What is used in any part counts as used in this one. */
export function applyIdleness(queue: EphemeralQueue, idle: Idleness, nowMs: number): void {
  queue.lastUsedMs = Math.max(queue.lastUsedMs, nowMs - idle.queue);
  queue.lastFollowedMs = Math.max(queue.lastFollowedMs, nowMs - idle.followers);
  queue.isFollowed ||= Number.isFinite(idle.followers);
  for (const [name, idleMs] of idle.groups) {
    const group = queue.groups.get(name) ?? queue.addGroup(name, nowMs - idleMs);
    group.lastUsedMs = Math.max(group.lastUsedMs, nowMs - idleMs);
  }
}

export function addDepths(a: EphemeralDepth | null, b: EphemeralDepth | null): EphemeralDepth | null {
  if (a === null || b === null) return a ?? b;
  const groups = new Map(a.groups.map((row) => [row.group, row]));
  for (const row of b.groups) {
    const { pending = 0, skipped = 0 } = groups.get(row.group) ?? {};
    groups.set(row.group, { ...row, pending: pending + row.pending, skipped: skipped + row.skipped });
  }
  return {
    ...a,
    pending: a.pending + b.pending,
    partitionsPending: a.partitionsPending + b.partitionsPending,
    bytes: a.bytes + b.bytes,
    partitions: [...a.partitions, ...b.partitions],
    groups: [...groups.values()],
  };
}
