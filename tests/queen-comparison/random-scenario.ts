/**
 * A sequence of calls on one queue, one namespace of keys and a few locks, drawn from a seed. A call builds on what its own
 * broker has answered, so two brokers get the same calls for as long as they agree. Nothing depends on the clock.
 */
import { SeededRandom } from '../support/seeded-random.ts';
import { ackOf, type Json, type Scenario } from './session.ts';

const partitions = ['a', 'b', 'c'];
const groups = ['', '$g', '$h'];
const statuses = [undefined, 'completed', 'completed', 'completed', 'ok', 'failed', 'failed', 'retry', 'dlq', 'later'];
const keys = ['k', 'l', 'm'];

const sharesLease = (a: Json, b: Json): boolean => a.leaseId === b.leaseId && a.consumerGroup === b.consumerGroup;
const placeOf = ({ consumerGroup, partition, offset }: Json): string => `${consumerGroup} ${partition} ${offset}`;

export function randomScenario(seed: number, length = 60): Scenario {
  return async (session) => {
    const random = new SeededRandom(seed);
    /** The latest deliveries. Some have been acked, and some belong to leases that have ended. */
    const delivered: Json[] = [];
    /** Those that an ack has named, or that a seek may have passed. */
    const acked: Json[] = [];
    const versions = new Map<string, number>();
    const tokens = new Map<string, number>();
    const hasWindow = random.chance(70);
    let pushed = 0;
    let hasReplayed = false;

    const item = (): object => ({
      queue: '$q',
      partition: random.pick(partitions),
      transactionId: `t${hasWindow && random.chance(15) ? random.integer(pushed + 1) : ++pushed}`,
      payload: { n: random.integer(100) },
    });
    const several = <Item>(max: number, make: () => Item): Item[] =>
      Array.from({ length: random.between(1, max) }, make);
    const recent = (): Json => delivered.at(-1 - random.integer(Math.min(delivered.length, 4)));
    const isLate = (message: Json): boolean =>
      acked.some(
        (other) =>
          sharesLease(message, other) && other.partition === message.partition && other.offset >= message.offset,
      );
    const groupName = (): string => random.pick(groups) || '__QUEUE_MODE__';

    function keyOperation(key = random.pick(keys)): object {
      const expect = random.pick([undefined, undefined, 0, versions.get(key) ?? 0]);
      const common = { ns: '$keys', key, ...(random.chance(25) && { required: true }) };
      const expiry = random.pick([{ forever: true }, { ttlSeconds: 3600 }]);
      return random.pick([
        { op: 'get', ns: '$keys', key },
        { op: 'put', ...common, ...expiry, expect, value: random.pick([1, 2.5, 'text', { a: null }, null]) },
        { op: 'putIfAbsent', ...common, ...expiry, value: 7 },
        {
          op: 'incr',
          ...common,
          ...expiry,
          delta: random.pick([1, -2, 0.5]),
          ...random.pick([{}, { max: 3 }, { min: 0 }]),
        },
        { op: 'delete', ...common, expect },
        { op: 'check', ...common, expect: expect ?? 0 },
      ]);
    }

    function noteVersions(response: Json): void {
      for (const { key, version } of response?.results ?? []) if (version) versions.set(key, version);
    }

    async function pop(): Promise<void> {
      const group = random.pick(groups);
      const scope = random.chance(70)
        ? `/partition/${random.pick(partitions)}?batch=${random.between(1, 4)}`
        : `?batch=1000&partitions=${partitions.length}`;
      const autoAck = random.chance(10) ? '&autoAck=true' : '';
      const subscription = group && `&consumerGroup=${group}&subscriptionMode=all`;
      delivered.push(...(await session.pop(`$q${scope}${subscription}${autoAck}`)));
    }

    async function lock(): Promise<void> {
      const [name, owner] = [random.pick(['$l', '$m']), random.pick(['x', 'y'])];
      const token = tokens.get(name + owner) ?? 1;
      const operation = random.pick([
        { op: 'acquire', name, owner, ttlSeconds: 3600 },
        { op: 'acquire', name, owner, ttlSeconds: 3600 },
        { op: 'renew', name, owner, token, ttlSeconds: 3600 },
        { op: 'release', name, token },
        { op: 'get', name },
      ]);
      const [result] = (await session.send('POST locks', { operations: [operation] })).results ?? [];
      if (result?.acquired || result?.renewed) tokens.set(name + owner, result.token);
    }

    /**
     * The brokers answer differently to some acks that change nothing, as the scripted scenarios show. For a late ack, or
     * one without a lease, the later pops compare the effect.
     */
    async function ack(messages: readonly Json[], hasLease = true): Promise<void> {
      const items = messages.map((message) => ({
        ...ackOf(message, random.pick(statuses)),
        ...(!hasLease && { leaseId: undefined }),
      }));
      const select = (rows: Json[]): unknown =>
        rows.map((row, i) => {
          if (isLate(messages[i])) return { transactionId: row.transactionId };
          return hasLease && messages[i].leaseId ? row : { ...row, leaseReleased: undefined };
        });
      const batch = { consumerGroup: messages[0].consumerGroup, acknowledgments: items };
      await session.send(
        items.length === 1 ? 'POST ack' : 'POST ack/batch',
        items.length === 1 ? items[0] : batch,
        select,
      );
      acked.push(...messages);
    }

    const push = (): Promise<unknown> => session.send('POST push', { items: several(4, item) });
    const timer = (): object => ({ queue: '$q', timerKey: random.pick(keys), txn: 'fired' });
    const actions: readonly (() => Promise<unknown>)[] = [
      ...[push, pop, pop, () => ack([recent()])].flatMap((action) => [action, action, action]),
      () => ack([recent()], false),
      () => {
        const message = recent();
        return ack(delivered.filter((other) => sharesLease(message, other)));
      },
      () => session.send(`POST lease/${recent().leaseId || 0}/extend`, { seconds: 3600 }),
      async () => {
        acked.push(recent());
        const operations = [
          { type: 'ack', ...ackOf(acked.at(-1), random.pick(statuses)) },
          { type: 'push', items: several(2, item) },
        ];
        noteVersions(await session.send('POST transaction', { operations, kv: [keyOperation()] }));
      },
      async () => noteVersions(await session.kv(keyOperation())),
      async () => noteVersions(await session.kv(...keys.map((key) => keyOperation(key)))),
      lock,
      () => session.send(`GET resources/queues/$q/depth${random.pick(['', `?group=${groupName()}`])}`),
      // Compares which messages have a dead letter. Only LaneMQ removes one whose message succeeds in a replay.
      () =>
        session.send('GET dlq?queue=$q', undefined, ({ messages }) =>
          hasReplayed
            ? []
            : Object.fromEntries(messages.map((letter: Json) => [placeOf(letter), letter.transactionId])),
        ),
      () => {
        const entry = { queue: '$q', partition: random.pick(partitions), offset: random.integer(6) };
        return session.send('POST fetch', { entries: [entry] });
      },
      () => {
        const schedule = { op: 'schedule', ...timer(), delayMs: 3_600_000, payload: 'e30=' };
        return session.send('POST timers', { operations: [random.pick([schedule, { op: 'cancel', ...timer() }])] });
      },
      () => {
        const target = random.pick([{ toEnd: true }, { timestamp: '2020-01-01T00:00:00Z' }]);
        const group = session.name(random.pick(['g', 'h']));
        acked.push(...delivered.filter(({ consumerGroup }) => consumerGroup === group));
        hasReplayed ||= 'timestamp' in target;
        return session.send(`POST consumer-groups/${group}/queues/$q/seek`, target);
      },
    ];

    await session.configure('$q', {
      leaseTime: 3600,
      retryDelay: 0,
      retryLimit: random.integer(4),
      dedupWindowSeconds: hasWindow ? 3600 : 0,
    });
    await session.push('$q', 'a/first b/second c/third');
    await pop();
    for (let i = 0; i < length; i++) await random.pick(actions)();
  };
}
