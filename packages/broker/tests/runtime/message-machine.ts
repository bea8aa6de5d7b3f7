/** A broker in virtual time, with client calls for push, pop and ack. */

import { BlockReader, scanAckBody, scanPushBody } from '../../src/codec/mod.ts';
import { type AckOutcome, idText, type PopOutcome, type PushOutcome } from '../../src/core/mod.ts';
import type { PopRequest } from '../../src/engine/mod.ts';
import { configureQueue } from '../../src/features/queues/operations.ts';
import type { QueueDetail } from '../../src/features/queues/views.ts';
import { VirtualMachine } from './virtual-machine.ts';

const reader = new BlockReader();
const textDecoder = new TextDecoder();

export interface Delivered {
  readonly leaseStamp: number;
  readonly records: { readonly pid: number; readonly offset: number; readonly id: string; readonly payload: string }[];
}

export class MessageMachine extends VirtualMachine {
  pass(seconds: number): Promise<void> {
    return this.scheduler.advance(seconds * 1000);
  }

  push(
    items: readonly { partition?: string; id?: string; payload?: unknown; queue?: string; delayMs?: number }[],
  ): Promise<PushOutcome> {
    const body = {
      items: items.map(({ queue = 'q', partition = 'p', id, payload = 'x', delayMs }) => ({
        queue,
        partition,
        payload,
        ...(delayMs === undefined ? {} : { delayMs }),
        ...(id === undefined ? {} : { transactionId: id }),
      })),
    };
    const scanned = scanPushBody(Buffer.from(JSON.stringify(body)));
    if (!scanned.ok) throw new Error(scanned.message);
    return this.call<PushOutcome, PushOutcome>(
      (reply) => this.shard.push(scanned.items, reply),
      (outcome) => ({
        ...outcome,
        statuses: outcome.statuses.slice(0, outcome.count),
        offsets: outcome.offsets.slice(0, outcome.count),
        stamps: outcome.stamps.slice(0, outcome.count),
        pids: outcome.pids.slice(0, outcome.count),
        indexes: outcome.indexes.slice(0, outcome.count),
      }),
    );
  }

  pop(
    group: string,
    batch = 10,
    partitions = 1,
    queue: string | { queue: string; partition: string } = 'q',
    backoff = false,
    where: PopRequest['where'] = null,
  ): Promise<Delivered> {
    const request: PopRequest = {
      target: typeof queue === 'string' ? { kind: 'queue', queue } : { kind: 'partition', ...queue },
      group,
      batch,
      partitions,
      wait: false,
      timeoutMs: 1000,
      leaseSeconds: 60,
      subscriptionMode: 'all',
      subscriptionFrom: null,
      commitOnDelivery: false,
      conflation: false,
      backoff,
      autopilot: false,
      where,
    };
    return this.call<PopOutcome, Delivered>(
      (reply) => this.shard.pop(request, reply),
      ({ leaseStamp, runs }) => ({
        leaseStamp,
        records: runs.flatMap((run) =>
          run.pieces.flatMap(({ bytes, view, at, fromIndex, toIndex }) => {
            reader.open(bytes, view, at);
            return Array.from({ length: toIndex - fromIndex }, (_, i) => {
              const record = reader.select(fromIndex + i);
              return {
                pid: run.pid,
                offset: reader.firstOffset + fromIndex + i,
                id: record.idStart < 0 ? '' : textDecoder.decode(bytes.subarray(record.idStart, record.idEnd)),
                payload: textDecoder.decode(bytes.subarray(record.payloadStart, record.payloadEnd)),
              };
            });
          }),
        ),
      }),
    );
  }

  ack(
    group: string,
    leaseStamp: number,
    items: readonly { id: string; pid?: number; status?: string }[],
  ): Promise<{ errors: number[]; deadLettered: number[] }> {
    const { identity } = this.shard;
    const leaseId = leaseStamp === 0 ? null : idText(identity, leaseStamp, 0, 0);
    const acknowledgments = items.map(({ id, pid = 1, status = 'completed' }) => ({
      transactionId: id,
      partitionId: String(pid),
      leaseId,
      status,
      error: 'boom',
    }));
    const scanned = scanAckBody(Buffer.from(JSON.stringify({ acknowledgments, consumerGroup: group })), identity);
    if (!scanned.ok) throw new Error(scanned.message);
    return this.call<AckOutcome, { errors: number[]; deadLettered: number[] }>(
      (reply) => this.shard.ack(group, scanned.items, reply),
      (outcome) => ({
        errors: [...outcome.errors.subarray(0, outcome.count)],
        deadLettered: [...outcome.deadLettered.subarray(0, outcome.count)],
      }),
    );
  }

  configure(options: Record<string, number | boolean>, queue = 'q'): Promise<QueueDetail> {
    const request = { queue, namespace: null, task: null, mode: 'merge' as const, options };
    return this.call<QueueDetail, QueueDetail>(
      (reply) => this.shard.run(configureQueue, request, reply),
      (detail) => detail,
    );
  }
}
