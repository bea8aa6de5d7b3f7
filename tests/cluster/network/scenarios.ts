/** The network faults. The NATS server on `a` leads the stream, `b` is the leader unless stated, and `c` follows. */
import { allHostNames, type Drop, type HostName, type Party, ports } from './network.ts';

export interface Fault {
  readonly name: string;
  readonly drops: readonly Drop[];
  readonly leader?: HostName;
  /** Intervals in which the fault is alternately on and off. */
  readonly flapMs?: number;
  /** Some packets get through, so the cluster may or may not react. */
  readonly isIntermittent?: boolean;
  /** A broker whose `/health` must return 503. */
  readonly unready?: HostName;
  /** What `cluster status` must fail with, at a member. */
  readonly status?: readonly [HostName, RegExp];
}

export interface Scenario extends Fault {
  /** Sent during the fault to the broker that then leads, or to `signalled`. */
  readonly signal?: 'SIGKILL' | 'SIGSTOP';
  readonly signalled?: HostName;
  /** There are three shards, the queue is spread, and `leader` leads the first shard. Each other broker leads one more. */
  readonly isSpread?: boolean;
  /** `d` and `e` have joined, the tenant lives in a further shard, and replicas move all the time. */
  readonly isPlaced?: boolean;
}

const othersOf = (host: HostName): HostName[] => allHostNames.filter((other) => other !== host);
const between = (x: Party, y: Party, match = ''): Drop[] => [
  { from: x, to: y, match },
  { from: y, to: x, match },
];
const cutOff = (host: HostName, ...matches: readonly string[]): Drop[] =>
  othersOf(host).flatMap((other) => (matches.length > 0 ? matches : ['']).flatMap((m) => between(host, other, m)));
const onPorts = (...numbers: readonly number[]): string[] => [`tcp sport { ${numbers} }`, `tcp dport { ${numbers} }`];
const inbound = (to: HostName, match = ''): Drop[] => othersOf(to).map((from) => ({ from, to, match }));
const outbound = (from: HostName): Drop[] => othersOf(from).map((to) => ({ from, to }));

const peerTraffic = onPorts(ports.broker);
const natsTraffic = onPorts(ports.nats, ports.natsRoutes);
const everyFifth = 'numgen random mod 5 == 0';

const faults: readonly Fault[] = [
  { name: 'leader isolated', drops: cutOff('b'), unready: 'b' },
  { name: 'follower isolated', drops: cutOff('c'), unready: 'c' },
  { name: 'NATS leader isolated', drops: cutOff('a'), unready: 'a' },
  { name: 'both leaders isolated', drops: cutOff('a'), leader: 'a', unready: 'a' },
  { name: 'client cut from leader', drops: between('client', 'b') },
  { name: 'client cut from follower', drops: between('client', 'c') },
  { name: 'bridge through leader', drops: between('a', 'c'), status: ['c', /c cannot reach/] },
  { name: 'bridge through follower', drops: between('b', 'c'), unready: 'c', status: ['c', /c cannot reach/] },
  { name: 'bridge from both leaders', drops: between('a', 'c'), leader: 'a', unready: 'c' },
  { name: 'leader cannot send', drops: outbound('b'), unready: 'b' },
  { name: 'leader cannot receive', drops: inbound('b'), unready: 'b' },
  { name: 'follower cannot send', drops: outbound('c'), unready: 'c' },
  { name: 'follower cannot receive', drops: inbound('c'), unready: 'c' },
  { name: 'port of leader blocked', drops: inbound('b', `tcp dport ${ports.broker}`) },
  { name: 'leader cut from peers', drops: cutOff('b', ...peerTraffic), unready: 'b' },
  { name: 'follower cut from peers', drops: cutOff('c', ...peerTraffic), unready: 'c' },
  { name: 'leader cut from NATS', drops: cutOff('b', ...natsTraffic), unready: 'b' },
  { name: 'follower cut from NATS', drops: cutOff('c', ...natsTraffic), unready: 'c' },
  { name: 'NATS follower cut', drops: cutOff('c', ...onPorts(ports.natsRoutes)), status: ['a', /nats-c/] },
  { name: 'NATS leader cut', drops: cutOff('a', ...onPorts(ports.natsRoutes)), status: ['c', /nats-a/] },
  { name: 'loss at leader', drops: cutOff('b', everyFifth), isIntermittent: true },
  { name: 'loss at follower', drops: cutOff('c', everyFifth), isIntermittent: true },
  { name: 'loss at NATS leader', drops: cutOff('a', everyFifth), isIntermittent: true },
  { name: 'leader flaps', drops: cutOff('b'), flapMs: 3000, isIntermittent: true },
  { name: 'follower flaps', drops: cutOff('c'), flapMs: 3000, isIntermittent: true },
  { name: 'NATS leader flaps', drops: cutOff('a'), flapMs: 3000, isIntermittent: true },
];

const signals = ['SIGKILL', 'SIGSTOP'] as const;

const withOneShard: readonly Scenario[] = [
  ...faults,
  ...signals.flatMap((signal) => [
    { name: `${signal} of leader`, drops: [], signal },
    { name: `${signal} of follower`, drops: [], signal, signalled: 'c' } as const,
    ...faults.map((fault) => ({ ...fault, name: `${fault.name} + ${signal}`, signal })),
  ]),
];

function withSpreadQueue(scenario: Scenario): Scenario {
  const { name, leader = 'b', unready } = scenario;
  // Both ends of a bridge lead a shard. The first shard moves to the middle, which may be before `c` notices the fault.
  const isBridge = name.startsWith('bridge') && unready !== undefined;
  return { ...scenario, name: `spread, ${name}`, isSpread: true, ...(isBridge && { unready: leader }) };
}

function withMoves({ name, unready, ...scenario }: Scenario): Scenario {
  // Who is cut off by a bridge depends on where the leaders are at the moment.
  const isCertain = unready !== undefined && !name.startsWith('bridge');
  return { ...scenario, name: `moving, ${name}`, isSpread: true, isPlaced: true, ...(isCertain && { unready }) };
}

export const scenarios: readonly Scenario[] = [
  ...withOneShard,
  ...withOneShard.map(withSpreadQueue),
  ...withOneShard.map(withMoves),
];

/**
 * True if NATS can lose its leader again and again while the fault lasts. Behind a bridge, the end that hears no leader calls
 * an election, until the server in the middle wins one. A server that flaps can win an election, and is then cut off again.
 */
export function keepsDisruptingNats({ name }: Scenario): boolean {
  return /bridge|flaps/.test(name);
}
