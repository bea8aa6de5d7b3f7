/** Loops from which the cases are built. Each connection has one request in flight. */
import { binaryForms } from '@lanemq/protocol';
import { Latency } from './latency.ts';
import { confirmedCount, PopAnswer, pushedCount } from './pop-answer.ts';
import { clockUs, PushRequest, type PushShape } from './push-request.ts';
import { bodilessRequest, expectStatus, openConnections, type RawConnection } from './raw-connection.ts';

/** Sets item `i` of a request. Called for every item before each request. */
export type ItemChooser = (request: PushRequest, i: number, timeUs: number) => void;

export interface PushLoad {
  readonly port: number;
  readonly shape: PushShape;
  readonly connections: number;
  /** Creates the chooser of one connection. No two connections may write to the same partition. */
  chooserOf(connection: number): ItemChooser;
  /** Asked before each request; false ends the loop of that connection. */
  mayContinue(pushed: number): boolean | Promise<boolean>;
  /** Expected status of every message in the answer. Default `queued`. */
  readonly status?: 'queued' | 'duplicate';
}

/** Pushes until `mayContinue` gives false. Resolves with the numbers of messages and requests, and the requests' times. */
export async function pushLoop(load: PushLoad): Promise<{ messages: number; requests: number; latency: Latency }> {
  const latency = new Latency();
  const status = load.status ?? 'queued';
  let messages = 0;
  let requests = 0;
  const run = async (connection: RawConnection, index: number) => {
    const request = new PushRequest(load.shape);
    const choose = load.chooserOf(index);
    while (await load.mayContinue(messages)) {
      const sentAtUs = clockUs();
      for (let i = 0; i < request.items; i++) choose(request, i, sentAtUs);
      messages += request.items;
      requests += 1;
      const answer = await connection.request(request.bytes);
      latency.record(clockUs() - sentAtUs);
      const answered = pushedCount(answer, status);
      if (answered !== request.items) throw new Error(`${answered} of ${request.items} messages were ${status}`);
    }
    connection.close();
  };
  const connections = await openConnections(load.port, load.connections);
  await Promise.all(connections.map(run));
  return { messages, requests, latency };
}

export interface ConsumeLoad {
  readonly port: number;
  readonly queue: string;
  readonly group: string;
  readonly connections: number;
  readonly batch: number;
  readonly partitions: number;
  readonly leaseSeconds: number;
  /** Milliseconds that a pop waits for messages; 0 = no waiting. */
  readonly waitMs: number;
  /** Called with each answer before it is acked. */
  onMessages(answer: PopAnswer, receivedAtUs: number): void;
  /** Asked before each pop with the messages acked so far; false ends the loop of that connection. */
  mayContinue(acked: number): boolean;
  /** True: messages come in the form that the client asks for, and an ack has one item for each partition. */
  readonly isBinary?: boolean;
}

/** Pops and acks until `mayContinue` gives false. Resolves with the number of messages consumed and of requests. */
export async function consumeLoop(load: ConsumeLoad): Promise<{ messages: number; requests: number }> {
  let messages = 0;
  let requests = 0;
  const pop = bodilessRequest('GET', popPath(load), load.isBinary === true ? binaryForms.popped : undefined);
  const run = async (connection: RawConnection) => {
    const answer = new PopAnswer(load.group);
    while (load.mayContinue(messages)) {
      requests += 1;
      answer.read(await connection.request(pop));
      if (answer.count === 0) continue;
      load.onMessages(answer, clockUs());
      requests += 1;
      await sendAck(connection, answer.ackRequest, answer.ackCount);
      messages += answer.count;
    }
    connection.close();
  };
  const connections = await openConnections(load.port, load.connections);
  await Promise.all(connections.map(run));
  return { messages, requests };
}

/** Creates the queue and registers the group on it before the first push. */
export async function registerGroup(port: number, queue: string, group: string): Promise<void> {
  const [connection] = await openConnections(port, 1);
  const path = `/api/v1/pop/queue/${queue}?consumerGroup=${group}&subscriptionMode=all&batch=1`;
  expectStatus(await connection.request(bodilessRequest('GET', path)), 204);
  connection.close();
}

export async function sendAck(connection: RawConnection, request: Uint8Array, count: number): Promise<void> {
  const confirmed = confirmedCount(await connection.request(request));
  if (confirmed !== count) throw new Error(`an ack confirmed ${confirmed} of ${count} items`);
}

/**
 * Checks that every partition is delivered in order and without gaps. Violations are counted, not thrown, so that a run
 * with a fault shows how large the fault is.
 */
export class OrderWatch {
  readonly #next: Float64Array;
  violations = 0;

  constructor(partitionCount: number) {
    this.#next = new Float64Array(partitionCount);
  }

  /** @param numbered the pushes gave the messages of each partition the numbers 0, 1, 2, … */
  see(answer: PopAnswer, numbered: boolean): void {
    for (let i = 0; i < answer.count; i++) {
      const partition = answer.partitions[i];
      const expected = this.#next[partition]++;
      if (answer.offsets[i] !== expected || (numbered && answer.numbers[i] !== expected)) this.violations += 1;
    }
  }
}

/** Path and query of a pop. */
export function popPath(
  load: Pick<ConsumeLoad, 'queue' | 'group' | 'batch' | 'partitions' | 'leaseSeconds' | 'waitMs'>,
): string {
  const wait = load.waitMs > 0 ? `&wait=true&timeout=${load.waitMs}` : '';
  return (
    `/api/v1/pop/queue/${load.queue}?consumerGroup=${load.group}&subscriptionMode=all` +
    `&batch=${load.batch}&partitions=${load.partitions}&leaseSeconds=${load.leaseSeconds}${wait}`
  );
}
