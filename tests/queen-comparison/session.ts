/** Sends the requests of one scenario to one broker, and keeps the status and the shape of each response. */
import type { BrokerClient } from '../support/broker-client.ts';
import { shapeOf } from './shape.ts';

export interface Broker {
  readonly client: BrokerClient;
  /** Lets this much of the broker's time pass. */
  wait(ms: number): Promise<void>;
  /** Lets time pass until a long poll has its response. */
  waitFor<Result>(response: Promise<Result>): Promise<Result>;
}

export interface Exchange {
  /** The method and the target, without IDs that the broker chose. */
  readonly request: string;
  readonly status: number;
  readonly body?: unknown;
}

export type Scenario = (session: Session) => Promise<void>;

// biome-ignore lint/suspicious/noExplicitAny: scenarios read the responses of two brokers, which need not agree
export type Json = any;

const stringsIn = (value: unknown): string[] =>
  typeof value === 'object' && value !== null ? Object.values(value).flatMap(stringsIn) : [String(value)];

export class Session {
  readonly exchanges: Exchange[] = [];
  /** The request body of each exchange, for reports. */
  readonly sent: unknown[] = [];
  readonly #broker: Broker;
  readonly #prefix: string;
  /** For each string so far, whether the scenario used it before the broker did. */
  readonly #isOwn = new Map<string, boolean>();

  constructor(broker: Broker, prefix: string) {
    this.#broker = broker;
    this.#prefix = prefix;
  }

  /** A name that no other scenario uses. In requests, `$q` is short for `name('q')`. */
  name(suffix: string): string {
    return `${this.#prefix}-${suffix}`;
  }

  wait(ms: number): Promise<void> {
    return this.#broker.wait(ms);
  }

  /**
   * Resolves with the body of the response. A target without a leading slash is below /api/v1.
   * @param select chooses what is compared, for lists that also have the rows of other scenarios
   */
  async send(line: string, body?: object, select = (json: Json): unknown => json): Promise<Json> {
    const fill = (text: string): string => text.replace(/\$([a-z]+)/g, (_, suffix) => this.name(suffix));
    const [method, target] = fill(line).split(' ');
    const json = body && JSON.parse(fill(JSON.stringify(body)));
    this.#note([...target.split(/[/?&=]/).map(decodeURIComponent), ...stringsIn(json)], true);
    const path = target.startsWith('/') ? target : `/api/v1/${target}`;
    const sending = this.#broker.client.request<Json>(method, path, { json });
    const response = await (target.includes('wait=true') ? this.#broker.waitFor(sending) : sending);
    this.#note(stringsIn(response.body), false);
    const isOwn = (text: string): boolean => this.#isOwn.get(text) === true;
    this.sent.push(json);
    this.exchanges.push({
      request: line.replace(/(?<=\/)(\d+|[\da-f-]{36})(?=[/?]|$)/g, '{id}'),
      status: response.status,
      ...(response.body && { body: shapeOf(response.status < 300 ? select(response.body) : response.body, isOwn) }),
    });
    return response.body;
  }

  configure(queue: string, options: object, rest: object = {}): Promise<Json> {
    return this.send('POST configure', { queue, options, ...rest });
  }

  /** Each message is written as `partition/id`. Its ID is also the text of its payload. */
  push(queue: string, messages: string): Promise<Json> {
    const items = messages.split(' ').map((message) => {
      const [partition, id] = message.split('/');
      return { queue, partition, transactionId: id, payload: { text: id } };
    });
    return this.send('POST push', { items });
  }

  /** Resolves with the messages, ordered by partition. Without `batch`, it asks for one. */
  async pop(target: string): Promise<Json[]> {
    const batch = target.includes('batch=') ? '' : `${target.includes('?') ? '&' : '?'}batch=1`;
    const messages: Json[] = (await this.send(`GET pop/queue/${target}${batch}`))?.messages ?? [];
    return messages.toSorted((a, b) => a.partition.localeCompare(b.partition));
  }

  ack(message: Json, status?: string, rest: object = {}): Promise<Json> {
    return this.send('POST ack', { ...ackOf(message, status), ...rest });
  }

  kv(...operations: object[]): Promise<Json> {
    return this.send('POST kv', { operations });
  }

  #note(strings: readonly string[], isOwn: boolean): void {
    for (const text of strings) if (!this.#isOwn.has(text)) this.#isOwn.set(text, isOwn);
  }
}

export function ackOf(message: Json, status?: string): object {
  const { transactionId, partitionId, leaseId, consumerGroup } = message ?? {};
  return { transactionId, partitionId, leaseId, consumerGroup, status };
}
