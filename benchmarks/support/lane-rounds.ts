/** Rounds of work for a broker: messages are pushed, then all are popped and acked. */
import type { Contender, RoundWork } from './contender.ts';
import { consumeLoop, type OrderWatch, pushLoop, registerGroup } from './load.ts';

/** Queue of the messages. */
export const roundsQueue = 'bench-rounds';
const group = 'workers';
const popBatch = 1000;
const leaseSeconds = 3600;
/** A prime, by which scattered messages go from partition to partition. */
export const stride = 7919;

export interface LaneLoad {
  readonly partitions: number;
  readonly connections: number;
  readonly messages: number;
  readonly payloadBytes: number;
  readonly itemsPerPush: number;
  /** True: each message of a push goes to another partition; false: all go to one. */
  readonly isScattered: boolean;
  /** Most partitions of one pop. */
  readonly popPartitions: number;
  /** True: in the forms that the client uses; false: in JSON. */
  readonly isBinary: boolean;
  readonly hasOrders?: boolean;
}

/** Makes the queue, and returns a round of work for the broker at a port. */
export async function laneRounds(port: number, load: LaneLoad, watch: OrderWatch): Promise<Contender['round']> {
  const { partitions, connections, payloadBytes, itemsPerPush, isScattered, isBinary } = load;
  const binaryGroup = isScattered ? 1 : itemsPerPush;
  await registerGroup(port, roundsQueue, group);
  return async (): Promise<RoundWork> => {
    let next = 0;
    const startedMs = performance.now();
    const { messages, latency } = await pushLoop({
      port,
      shape: {
        queue: roundsQueue,
        items: itemsPerPush,
        payloadBytes,
        withIds: true,
        ...(isBinary ? { binaryGroup, hasOrders: load.hasOrders === true } : {}),
      },
      connections,
      chooserOf: () => {
        let partition = 0;
        return (request, i, timeUs) => {
          if (isScattered || i === 0) partition = (next++ * stride) % partitions;
          request.set(i, partition, 0, timeUs);
        };
      },
      mayContinue: (pushed) => pushed < load.messages,
    });
    const pushSeconds = (performance.now() - startedMs) / 1000;
    await consumeLoop({
      port,
      queue: roundsQueue,
      group,
      connections,
      batch: popBatch,
      partitions: load.popPartitions,
      leaseSeconds,
      waitMs: 0,
      isBinary,
      onMessages: (answer) => watch.see(answer, false),
      mayContinue: (acked) => acked < messages,
    });
    return { messages, pushSeconds, latency };
  };
}
