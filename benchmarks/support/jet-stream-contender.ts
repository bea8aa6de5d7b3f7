/**
 * A stream of JetStream that does what the brokers of case r do, with what NATS has for it: 100 messages in an atomic batch to one
 * of many subjects; one consumer, which gets them all and acknowledges each. It knows no order per subject while several programs consume, no
 * leases of lanes and no groups that begin later; its acknowledgements are not confirmed.
 */
import { AckPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import type { Contender, RoundWork } from './contender.ts';
import { Latency } from './latency.ts';
import { NatsServers } from './nats-servers.ts';
import { orderText } from './order-events.ts';

const itemsPerBatch = 100;
const fetchMessages = 1000;

export interface StreamLoad {
  readonly partitions: number;
  /** Batches on their way at the same time. */
  readonly connections: number;
  readonly messages: number;
  readonly payloadBytes: number;
}

export async function jetStreamContender(folder: string, load: StreamLoad, replicas: number): Promise<Contender> {
  const servers = await (replicas === 1 ? NatsServers.single(folder) : NatsServers.start(folder));
  const stream = `contender${replicas}`;
  const connection = await connect({ servers: [...servers.addresses] });
  const manager = await jetstreamManager(connection);
  await manager.streams.add({ name: stream, subjects: [`${stream}.*`], num_replicas: replicas, allow_atomic: true });
  await manager.consumers.add(stream, { durable_name: stream, ack_policy: AckPolicy.Explicit });
  const client = jetstream(connection);
  const consumer = await client.consumers.get(stream, stream);
  const payloads = Array.from({ length: 2000 }, () => Buffer.from(orderText(load.payloadBytes)));
  let sent = 0;
  const payload = (): Buffer => payloads[sent++ % payloads.length];
  let next = 0;

  const publish = async (latency: Latency): Promise<void> => {
    const subject = `${stream}.p${next++ % load.partitions}`;
    const startedMs = performance.now();
    const batch = await client.startBatch(subject, payload());
    for (let i = 2; i < itemsPerBatch; i++) batch.add(subject, payload());
    await batch.commit(subject, payload());
    latency.record((performance.now() - startedMs) * 1000);
  };

  const consume = async (messages: number): Promise<void> => {
    for (let left = messages; left > 0;) {
      for await (const message of await consumer.fetch({ max_messages: Math.min(left, fetchMessages) })) {
        message.ack();
        left--;
      }
    }
    await connection.flush();
  };

  return {
    name: `JetStream R${replicas}`,
    processes: { 'NATS servers': servers.pids },
    round: async (): Promise<RoundWork> => {
      const latency = new Latency();
      const startedMs = performance.now();
      let left = load.messages / itemsPerBatch;
      const run = async (): Promise<void> => {
        while (left-- > 0) await publish(latency);
      };
      await Promise.all(Array.from({ length: load.connections }, run));
      const pushSeconds = (performance.now() - startedMs) / 1000;
      await consume(load.messages);
      return { messages: load.messages, pushSeconds, latency };
    },
    end: () => connection.close().then(() => servers.end()),
  };
}
