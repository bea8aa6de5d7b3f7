/**
 * Runs one scenario on a new cluster, and writes `result.json`. This process is the client, and must run in new namespaces.
 *
 *   node run-scenario.js NAME FOLDER
 */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { sized, slow } from '../../support/broker-process.ts';
import { eventually, passed } from '../../support/clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { startEntityLoad } from './entity-load.ts';
import { auditEphemeral, startEphemeralLoad } from './ephemeral-load.ts';
import { startFeedLoad } from './feed-load.ts';
import { startKeyLoad } from './key-load.ts';
import { Load } from './load.ts';
import { allHostNames, type HostName, hostNames, Network } from './network.ts';
import { electionsIn, longestPause, type Pause } from './pauses.ts';
import type { Histories } from './porcupine.ts';
import { QueueLoad } from './queue-load.ts';
import { type Scenario, scenarios } from './scenarios.ts';
import { brokerUrlOf, Site } from './site.ts';

export interface Result {
  readonly histories: Histories;
  readonly durable: Pause;
  readonly ephemeral: Pause;
  /** From the fault until `/health` of the scenario's `unready` broker returned 503. */
  readonly unreadyMs: number | null;
  readonly errors: Readonly<Record<string, number>>;
}

const stepTimeoutMs = 55_000;
/** Outside the soak, timeouts outlast a step, so a client that waits for the wrong broker fails the test. */
const endlessMs = 60_000;
/** Least duration of each step. In the soak, a fault outlasts every timer that it starts. */
const durationMs = { fault: sized(0, 12_000), signal: sized(0, 6000), healed: sized(0, 4000) };
const moveEveryMs = 4000;
/** By their hashes, one for each pair of an owner and its substitute. */
const ephemeralQueues = ['e0', 'e1', 'e3', 'e4', 'e5', 'e12'];

const [name, folder] = process.argv.slice(2);
const scenario = scenarios.find((each) => each.name === name) as Scenario;
const hosts = scenario.isPlaced ? allHostNames : hostNames;
const urls = hosts.map(brokerUrlOf);
const network = await Network.create(hosts);
const site = new Site(
  network,
  folder,
  [
    ...(slow ? [] : ['--cluster-hold-ms', String(endlessMs), '--request-timeout-ms', String(endlessMs)]),
    ...['--trust-tenant-header', 'true'],
  ],
  scenario.isSpread ? hostNames.length : 1,
);
/** With this name, any three members each own some of the ephemeral queues. */
const tenant = scenario.isPlaced ? { 'x-queen-tenant': '7e7a2700-0000-4000-8000-000000000002' } : {};
const load = new Load(urls, slow ? undefined : endlessMs, tenant);
/** The leader of each term of the first shard. */
const terms = new Map<number, HostName>();
let faultAtMs = 0;
let unreadyAtMs: number | null = null;

function step(text: string): void {
  process.stdout.write(`${new Date().toISOString()} (${Math.round(performance.now())} ms) ${text}\n`);
}

async function watch(host: HostName): Promise<void> {
  for (let shown = ''; !load.signal.aborted;) {
    const health = await site.health(host);
    const { leader = false, term = 0 } = health?.body.raft ?? {};
    if (leader) terms.set(term, host);
    if (host === scenario.unready && health?.status === 503 && faultAtMs > 0) unreadyAtMs ??= performance.now();
    const text =
      health === null
        ? 'no response'
        : `${health.status}, term ${term} ${health.body.raft?.role} ${health.body.detail}`;
    if (text !== shown) step(`${host}: ${text}`);
    shown = text;
    await passed(100);
  }
}

/** Waits for `ms`, and until every loop works. */
async function works(ms: number, what: string): Promise<void> {
  await passed(ms);
  const sinceMs = performance.now();
  const isWorking = async (): Promise<boolean> => load.behind(sinceMs, 3).length === 0;
  await eventually(isWorking, stepTimeoutMs, what).catch(() => {
    assert.fail(`no progress ${what}: ${load.behind(sinceMs, 3).join(', ')}; errors: ${JSON.stringify(load.errors)}`);
  });
}

async function flap(intervalMs: number, signal: AbortSignal): Promise<void> {
  for (let isOn = false; !signal.aborted; isOn = !isOn) {
    await passed(intervalMs);
    await network.drop(isOn && !signal.aborted ? scenario.drops : []);
  }
}

async function checkDiagnosis({ unready, status }: Scenario): Promise<void> {
  if (unready !== undefined)
    await eventually(async () => unreadyAtMs !== null, stepTimeoutMs, `${unready} is not ready`);
  if (status === undefined) return;
  const [host, problem] = status;
  const isShown = async (): Promise<boolean> => problem.test((await site.statusFailure(host)) ?? '');
  await eventually(isShown, stepTimeoutMs, `cluster status fails with ${problem}`);
}

async function checkBalancing({ unready }: Scenario): Promise<void> {
  if (unready === undefined) return;
  const movesMs = await site.loggedAtMs(new RegExp(`goes to ${unready}, which leads fewer shards`));
  assert.ok(
    movesMs.every((ms) => ms < faultAtMs),
    `${unready} was given a shard while it was cut off`,
  );
}

async function disturb({ drops, flapMs, signal, signalled }: Scenario): Promise<void> {
  const healed = new AbortController();
  step('fault');
  await network.drop(drops);
  const flapping = flapMs && flap(flapMs, healed.signal);
  if (drops.length > 0) await works(signal === undefined ? durationMs.fault : durationMs.signal, 'during the fault');
  await checkDiagnosis(scenario);
  if (name.includes('bridge')) await checkBalancing(scenario);
  const victim = signalled ?? (terms.get(Math.max(...terms.keys())) as HostName);
  if (signal !== undefined) {
    step(`${signal} to ${victim}`);
    await site.signalBroker(victim, signal);
    await works(durationMs.signal, `after ${signal}`);
  }
  step('heal');
  healed.abort();
  await flapping;
  await network.drop([]);
  if (signal === 'SIGKILL') site.startBroker(victim);
  if (signal === 'SIGSTOP') await site.signalBroker(victim, 'SIGCONT');
}

/** Takes the replicas from one member after the other, without waiting for the last moves, until the signal fires. */
async function keepMoving(signal: AbortSignal): Promise<void> {
  for (let i = 0; !signal.aborted; i++) {
    const placement = await site.rebalance(hosts[i % hosts.length]);
    step(`moves: ${JSON.stringify(placement?.moves)}`);
    await passed(moveEveryMs);
    assert.ok(Math.min(...site.copies()) >= 3, `a shard has lost a copy: ${site.copies()}`);
  }
}

async function settleMoves(): Promise<void> {
  const isSettled = async (): Promise<boolean> => (await passed(500).then(() => site.rebalance()))?.moves.length === 0;
  await eventually(isSettled, stepTimeoutMs, 'no replica is moving');
  assert.deepEqual(site.copies(), [3, 3]);
}

await site.start(scenario.leader ?? 'b');
if (scenario.isPlaced) {
  for (const host of hosts.slice(hostNames.length)) site.startBroker(host);
  await site.healthy();
  await settleMoves();
}
step('started');
const watching = Promise.all(hosts.map(watch));
const histories = startKeyLoad(load, new SeededRandom(Number(process.env['LANEMQ_TEST_SEED'] ?? 1)));
const queues = new QueueLoad(load);
await queues.start(scenario.isSpread === true);
Object.assign(histories, await startEntityLoad(load, scenario.isSpread === true));
const auditFeed = await startFeedLoad(load, scenario.isSpread === true);
startEphemeralLoad(load, ephemeralQueues);
await eventually(() => site.spreadsEphemeralQueues(), stepTimeoutMs, 'every member holds ephemeral queues');
await works(0, 'before the fault');

faultAtMs = performance.now();
const calm = new AbortController();
const moving = scenario.isPlaced && keepMoving(calm.signal);
await disturb(scenario);
if (scenario.isPlaced) {
  const deletions = /its data directory here is deleted/;
  const hasMoved = async (): Promise<boolean> => (await site.loggedAtMs(deletions)).some((ms) => ms > faultAtMs);
  await eventually(hasMoved, stepTimeoutMs, 'a replica has moved');
  calm.abort();
  await moving;
  await site.healthy();
  await settleMoves();
}
await site.healthy();
await eventually(() => site.spreadsEphemeralQueues(), stepTimeoutMs, 'every member holds ephemeral queues again');
await works(durationMs.healed, 'after the fault');
await load.stop();
await watching;
for (const { name, successes } of load.loops) {
  const gaps = successes.flatMap((ms, i) =>
    ms - successes[i - 1] > 1000 ? `${Math.round(successes[i - 1])}-${Math.round(ms)}` : [],
  );
  step(`pauses of ${name}: ${gaps.join(', ')}`);
}
await queues.audit();
await auditFeed();
await auditEphemeral(load, urls, ephemeralQueues);
await eventually(async () => (await site.statusFailure('a')) === null, stepTimeoutMs, 'cluster status succeeds');

const elections = electionsIn(await site.brokerLogs(), performance.timeOrigin);
const pauseOf = (isEphemeral: boolean): Pause => {
  const loops = load.loops.filter((loop) => loop.name.startsWith('ephemeral') === isEphemeral);
  return longestPause(loops, faultAtMs, elections);
};
const result: Result = {
  histories,
  durable: pauseOf(false),
  ephemeral: pauseOf(true),
  unreadyMs: unreadyAtMs === null ? null : unreadyAtMs - faultAtMs,
  errors: load.errors,
};
await writeFile(join(folder, 'result.json'), JSON.stringify(result));
process.exit(0);
