/** Queen MQ's published workload through the SDK with default settings. Each producer and each consumer is a client of its own. */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Sdk from '@lanemq/client';
import { shardOfPartition } from '@lanemq/protocol';
import { fullOrderEvent } from './order-events.ts';

export const steadyQueue = 'events';
export const steadyShape = { itemsPerPush: 100, payloadBytes: 290, popBatch: 1000, popPartitions: 10 } as const;

export interface SteadyLoadOptions {
  readonly sdk: Pick<typeof Sdk, 'LaneClient'>;
  readonly urls: readonly string[];
  readonly partitions: number;
  readonly producers: number;
  readonly consumers: number;
  /** All partitions are in the last of this many shards. */
  readonly onlyShardOf?: number;
  /** Missing = as many as the brokers take. */
  readonly messagesPerSecond?: number | undefined;
}

/** Producers wait while the consumers are this many pops behind, so that the load measures a stream and not a backlog. */
const popsBehindMax = 4;
/** A prime, so that consecutive pushes visit every partition. */
const stride = 7919;
/** The SDK serializes at the call, so these are reused, and the load adds next to nothing to the SDK's CPU. */
const batches = Array.from({ length: 40 }, (_, batch) =>
  Array.from({ length: steadyShape.itemsPerPush }, (_, i) => ({
    value: fullOrderEvent(batch * steadyShape.itemsPerPush + i),
  })),
);

/** The first name of the form `p12.0` that is in the last of `width` shards. */
function partitionName(index: number, width: number): string {
  if (width === 1) return `p${index}`;
  for (let suffix = 0; ; suffix++) {
    const name = Buffer.from(`p${index}.${suffix}`);
    if (shardOfPartition(name, 0, name.length, width) === width - 1) return name.toString();
  }
}

export class SteadyLoad {
  readonly #names: readonly string[];
  readonly #producers: readonly Sdk.LaneClient[];
  readonly #consumers: readonly Sdk.LaneClient[];
  readonly #consuming: Promise<unknown>;
  readonly #stop = new AbortController();
  /** The next sequence number of each partition, as pushed and as consumed. */
  readonly #pushedTo: Uint32Array;
  readonly #consumedTo: Uint32Array;
  readonly #msPerMessage: number;
  #pushes = 0;
  #lag = 0;
  #waiting: (() => void)[] = [];
  orderViolations = 0;

  constructor({
    sdk,
    urls,
    partitions,
    producers,
    consumers,
    onlyShardOf = 1,
    messagesPerSecond = Number.POSITIVE_INFINITY,
  }: SteadyLoadOptions) {
    this.#msPerMessage = 1000 / messagesPerSecond;
    this.#names = Array.from({ length: partitions }, (_, index) => partitionName(index, onlyShardOf));
    const clients = (length: number) => Array.from({ length }, () => new sdk.LaneClient({ urls: [...urls] }));
    this.#pushedTo = new Uint32Array(partitions);
    this.#consumedTo = new Uint32Array(partitions);
    this.#producers = clients(producers);
    this.#consumers = clients(consumers);
    this.#consuming = Promise.all(
      this.#consumers.map((client) =>
        client
          .queue<{ sequence: number }>(steadyQueue)
          .batch(steadyShape.popBatch)
          .partitions(steadyShape.popPartitions)
          .consume((messages) => this.#handle(messages), { signal: this.#stop.signal }),
      ),
    );
  }

  #handle(messages: readonly Sdk.Message<{ sequence: number }>[]): void {
    let [name, index] = ['', 0];
    for (const { partition, data } of messages) {
      if (partition !== name) [name, index] = [partition, Number.parseInt(partition.slice(1), 10)];
      if (data.sequence === this.#consumedTo[index]) {
        this.#consumedTo[index]++;
        this.#lag--;
      } else this.orderViolations++;
    }
    for (const resume of this.#waiting.splice(0)) resume();
  }

  async #lagAtMost(messages: number): Promise<void> {
    while (this.#lag > messages) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  /** Pushes while `mayContinue` allows it, and resolves with the number of messages when all are consumed. */
  async run(mayContinue: (messages: number) => boolean): Promise<number> {
    const lagMax = popsBehindMax * steadyShape.popBatch * this.#consumers.length;
    const startedMs = performance.now();
    let messages = 0;
    const produce = async (client: Sdk.LaneClient): Promise<void> => {
      while (mayContinue(messages)) {
        messages += steadyShape.itemsPerPush;
        const earlyMs = startedMs + messages * this.#msPerMessage - performance.now();
        if (earlyMs > 0) await delay(earlyMs);
        await this.#lagAtMost(lagMax);
        await this.#push(client);
      }
    };
    const work = Promise.all(this.#producers.map(produce)).then(() => this.#lagAtMost(0));
    await Promise.race([work, this.#consuming]);
    return messages;
  }

  #push(client: Sdk.LaneClient): Promise<unknown> {
    const { itemsPerPush } = steadyShape;
    const push = this.#pushes++;
    const index = (push * stride) % this.#pushedTo.length;
    const values = batches[push % batches.length];
    for (const { value } of values) value.sequence = this.#pushedTo[index]++;
    this.#lag += itemsPerPush;
    return client.queue(steadyQueue).partition(this.#names[index]).pushMany(values);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#consuming;
    await Promise.all([...this.#producers, ...this.#consumers].map((client) => client.close()));
  }
}
