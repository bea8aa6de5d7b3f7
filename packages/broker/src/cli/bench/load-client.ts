/** Sends the batches of `lanemq bench` with the SDK's routing, authentication and retries, but without its work per message. */
import { LaneClient, LaneError } from '@lanemq/client';
import { binaryForms, type Delivery, type FetchedEntry, shardHints } from '@lanemq/protocol';
import { Audit, hex } from './audit.ts';
import { ackBody, type Batch, type Popped, readPopped, readPushed, sharedQueue } from './batches.ts';

const group = 'bench';
const pushHeaders = { 'content-type': binaryForms.push };
const ackHeaders = { 'content-type': binaryForms.ack };
const acked = { type: binaryForms.acked, read: () => null };
const pushed = { type: binaryForms.pushed, read: readPushed };
const popped = { type: binaryForms.popped, read: readPopped };
/** With these, a broker or a proxy refuses the form or the size of a body. */
const refusalsOfBody = [400, 403, 413, 415];
const lookupsMax = 1000;

export class LoadClient extends LaneClient {
  readonly audit = new Audit();
  /** Undefined before the first response to a push. */
  #isBinaryAccepted: boolean | undefined;
  #isBinaryAckRefused = false;

  async pushBatch(batch: Batch, partition: string): Promise<void> {
    const prefix = this.audit.newPrefix();
    let offset =
      this.#isBinaryAccepted !== false ? await this.#pushBinary(batch.body(partition, prefix), partition) : undefined;
    this.#isBinaryAccepted = offset !== undefined && offset >= 0;
    if (!this.#isBinaryAccepted) {
      // The SDK falls back to JSON, or words the error.
      const entries = batch.payloads.map((value, i) => ({ value, partition, transactionId: prefix + hex(i, 3) }));
      [{ offset }] = await this.queue(sharedQueue).pushMany(entries);
    }
    this.audit.pushed(prefix, partition, offset as number, batch.payloads.length);
  }

  /** Resolves with the first offset, unless the body is refused. */
  async #pushBinary(bodyBytes: Uint8Array<ArrayBuffer>, partition: string): Promise<number | undefined> {
    const { transport } = this.context;
    try {
      const answer = await transport.send({
        method: 'POST',
        path: '/api/v1/push',
        headers: pushHeaders,
        bodyBytes,
        accepts: pushed,
        shard: transport.shards.ofPartition(sharedQueue, partition),
      });
      transport.shards.learn(sharedQueue, answer);
      return (answer.body as { offset?: number }[])[0].offset;
    } catch (error) {
      if (error instanceof LaneError && refusalsOfBody.includes(error.status)) return undefined;
      throw error;
    }
  }

  /** Pops and acks. Resolves with the number of messages, which is 0 after a quarter of a second without any. */
  async consumeBatch(partitions: number, batch: number): Promise<number> {
    const { transport } = this.context;
    const [firstShard, shard = transport.shards.ofPartition(sharedQueue, '')] = transport.shards.takeTurn(
      sharedQueue,
      group,
    );
    const query = `consumerGroup=${group}&subscriptionMode=all&partitions=${partitions}&batch=${batch}`;
    const answer = await transport.send({
      method: 'GET',
      path: `/api/v1/pop/queue/${sharedQueue}?${query}&wait=true&timeout=250`,
      headers: firstShard === undefined ? {} : { [shardHints.firstShard.toLowerCase()]: String(firstShard) },
      accepts: popped,
      waiting: true,
      shard,
    });
    // Encrypted messages, for example, come as JSON.
    const body = (answer.body ?? { messages: [] }) as Popped | Pick<Delivery, 'messages'>;
    const { runs, last } =
      'runs' in body ? body : { runs: body.messages.map((message) => ({ ...message, count: 1 })), last: body.messages };
    if (runs.length === 0) return 0;
    this.audit.received(runs);
    const [{ partition, leaseId }] = last;
    transport.shards.delivered(sharedQueue, group, partition, leaseId, firstShard);
    if (!this.#isBinaryAccepted || !(await this.#ackBinary(last))) await this.ack(last, 'completed', { group });
    return runs.reduce((sum, { count }) => sum + count, 0);
  }

  /**
   * A missing message may be leased, or another process may have received it. So this looks for such pushes in their
   * partitions, and describes those that are not there.
   */
  async findLost(): Promise<string[]> {
    const sought = this.audit.unreceived(lookupsMax);
    if (sought.length === 0) return [];
    const entries = sought.map(({ partition, offset }) => ({ queue: sharedQueue, partition, offset, maxBytes: 1 }));
    const { body } = await this.context.transport.send({ method: 'POST', path: '/api/v1/fetch', body: { entries } });
    const lost = sought.filter(({ offset, transactionId }, index) => {
      const { error, records, highWatermark } = (body as { entries: FetchedEntry[] }).entries[index];
      // Neither a deleted queue nor retention is a loss.
      if (error === 'UNKNOWN_TOPIC_OR_PARTITION') return false;
      return records[0]?.offset === offset ? records[0].transactionId !== transactionId : offset >= highWatermark;
    });
    return lost.map(({ partition, offset, transactionId }) => `${transactionId} at offset ${offset} of ${partition}`);
  }

  /** False: this body or an earlier one was refused. */
  async #ackBinary(last: Popped['last']): Promise<boolean> {
    const { transport } = this.context;
    if (this.#isBinaryAckRefused) return false;
    try {
      await transport.send({
        method: 'POST',
        path: '/api/v1/ack/batch',
        headers: ackHeaders,
        bodyBytes: ackBody(group, last),
        accepts: acked,
        hasKey: false,
        shard: transport.shards.ofLease(last[0].leaseId),
      });
      return true;
    } catch (error) {
      if (!(error instanceof LaneError && refusalsOfBody.includes(error.status))) throw error;
      this.#isBinaryAckRefused = true;
      return false;
    }
  }
}
