/**
 * Runs worlds with fresh seeds until something breaks or time is up. A failure prints the last events, the commit, and
 * the command that repeats it; the exit code is then 1.
 */
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { drawCluster } from './cluster/cluster-options.ts';
import { runCluster } from './cluster/cluster-world.ts';
import { LinksWorld } from './links/links-world.ts';
import { drawNetwork, runNetwork } from './network/network-world.ts';
import { drawShards } from './shards/shards-options.ts';
import { runShards } from './shards/shards-world.ts';
import { runWorld, type WorldReport } from './world.ts';
import { describeWorld, drawWorld } from './world-options.ts';

const usage = `npm run sim -- [options]

Runs the simulation with fresh seeds until a world fails or time is up.

options
  --cluster          worlds of several brokers that share a log
  --network          worlds of SDK clients and three brokers on a faulty network
  --shards           worlds of one broker with three shards
  --links            worlds with filtered groups, reading queues and links
  --seeds N          number of seeds (1000)
  --from SEED        first seed; by default one that depends on the time
  --minutes M        ends after so many minutes (60)
  --once             runs each seed once; without it twice, and both runs must end alike
  --verbose          a line of figures for each world
  --help
`;

const { values } = parseArgs({
  options: {
    help: { type: 'boolean', default: false },
    cluster: { type: 'boolean', default: false },
    network: { type: 'boolean', default: false },
    shards: { type: 'boolean', default: false },
    links: { type: 'boolean', default: false },
    seeds: { type: 'string', default: '1000' },
    from: { type: 'string' },
    minutes: { type: 'string', default: '60' },
    once: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});

if (values.help) {
  process.stdout.write(usage);
  process.exit();
}

/** Worlds between two lines that tell how far the run is. */
const worldsPerNote = 100;
const first = values.from === undefined ? Date.now() % 1_000_000_000 : Number(values.from);
const seeds = Number(values.seeds);
const endMs = performance.now() + Number(values.minutes) * 60_000;
const totals = {
  worlds: 0,
  crashes: 0,
  reloads: 0,
  pushed: 0,
  delivered: 0,
  acked: 0,
  virtualHours: 0,
  removed: 0,
  reclaimed: 0,
};

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

function commit(): string {
  try {
    const head = execFileSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' }).trim();
    const isChanged = execFileSync('git', ['status', '--porcelain'], { encoding: 'utf8' }).trim() !== '';
    return isChanged ? `${head} and uncommitted changes` : head;
  } catch {
    return 'unknown';
  }
}

function add(report: WorldReport): void {
  totals.worlds++;
  totals.crashes += report.crashes;
  totals.reloads += report.reloads;
  totals.pushed += report.counts.pushed;
  totals.delivered += report.counts.delivered;
  totals.acked += report.counts.acked;
  totals.removed += report.counts.removed;
  totals.reclaimed += report.reclaimed;
  totals.virtualHours += report.virtualMs / 3_600_000;
}

/** What all kinds of worlds report. */
interface Report {
  readonly failure: Error | null;
  readonly hash: string;
  readonly events: readonly string[];
}

interface Kind {
  /** Option that chooses it, with a space behind it. */
  readonly option: string;
  describe(seed: number): string;
  /** Runs the world of a seed. `count` adds what happened to the totals. */
  play(seed: number): Promise<Report & { count(): void }>;
}

/** Adds what clients did in a world of several brokers or shards. */
function addAudited(
  { pushed, delivered, settled }: { readonly pushed: number; readonly delivered: number; readonly settled: number },
  virtualMs: number,
): void {
  totals.worlds++;
  totals.pushed += pushed;
  totals.delivered += delivered;
  totals.acked += settled;
  totals.virtualHours += virtualMs / 3_600_000;
}

const clusters: Kind = {
  option: '--cluster ',
  describe: (seed) => JSON.stringify(drawCluster(seed)),
  play: async (seed) => {
    const report = await runCluster(drawCluster(seed));
    const count = (): void => {
      const { counts, takeOvers, copies, virtualMs } = report;
      addAudited(counts, virtualMs);
      if (values.verbose) say(`${seed} ${JSON.stringify({ ...counts, takeOvers, copies, virtualMs })}`);
    };
    return { ...report, count };
  },
};

const networks: Kind = {
  option: '--network ',
  describe: (seed) => JSON.stringify(drawNetwork(seed)),
  play: async (seed) => {
    const report = await runNetwork(drawNetwork(seed));
    const count = (): void => {
      const { steps, lateCopies, pauseMs, virtualMs } = report;
      addAudited({ pushed: 0, delivered: 0, settled: 0 }, virtualMs);
      if (values.verbose) say(`${seed} ${JSON.stringify({ steps, lateCopies, pauseMs, virtualMs })}`);
    };
    return { ...report, count };
  },
};

const shards: Kind = {
  option: '--shards ',
  describe: (seed) => JSON.stringify(drawShards(seed)),
  play: async (seed) => {
    const report = await runShards(drawShards(seed));
    const count = (): void => {
      const { counts, crashes, openings, virtualMs } = report;
      addAudited(counts, virtualMs);
      totals.crashes += crashes;
      if (values.verbose) say(`${seed} ${JSON.stringify({ ...counts, crashes, openings, virtualMs })}`);
    };
    return { ...report, count };
  },
};

const links: Kind = {
  option: '--links ',
  describe: () => 'filtered groups, reading queues and links',
  play: async (seed) => {
    const { counts, virtualMs, ...report } = await new LinksWorld(seed).run();
    const count = (): void => {
      addAudited({ ...counts, settled: counts.delivered }, virtualMs);
      totals.crashes += counts.crashes;
      totals.reclaimed += counts.packs;
      if (values.verbose) say(`${seed} ${JSON.stringify(counts)}`);
    };
    return { ...report, count };
  },
};

const brokers: Kind = {
  option: '',
  describe: (seed) => describeWorld(drawWorld(seed)),
  play: async (seed) => {
    const report = await runWorld(drawWorld(seed));
    const count = (): void => {
      add(report);
      if (!values.verbose) return;
      const { counts, groupCounts, keyCounts, timerCounts, lockCounts, crashes, reloads } = report;
      const { snapshots, segments, coldReads, reclaimed, packedBytes, virtualMs } = report;
      const facts = { crashes, reloads, snapshots, segments, coldReads, reclaimed, packedBytes, virtualMs };
      say(`${seed} ${JSON.stringify({ ...counts, ...groupCounts, keyCounts, timerCounts, lockCounts, ...facts })}`);
    };
    return { ...report, count };
  },
};

const kind = [clusters, networks, shards, links].find(({ option }) => values[option.slice(2, -1)]) ?? brokers;

function failed(seed: number, message: string, events: readonly string[]): void {
  for (const event of events) say(event);
  say('');
  say(`seed ${seed} failed: ${message}`);
  say(kind.describe(seed));
  say(`commit: ${commit()}`);
  say(`repeat: npm run sim -- ${kind.option}--seeds 1 --from ${seed}`);
  process.exitCode = 1;
}

async function runSeed(seed: number): Promise<boolean> {
  const { failure, hash, events, count } = await kind.play(seed);
  count();
  if (failure !== null) {
    failed(seed, failure.stack ?? failure.message, events);
    return false;
  }
  if (values.once) return true;
  const again = await kind.play(seed);
  if (again.hash === hash) return true;
  failed(seed, `two runs of one seed end differently: ${hash} and ${again.hash}`, again.events);
  return false;
}

for (let seed = first; seed < first + seeds && performance.now() < endMs; seed++) {
  if (!(await runSeed(seed))) break;
  if (totals.worlds % worldsPerNote === 0) say(`${totals.worlds} of ${seeds} seeds, up to ${seed}`);
}
say(
  `${totals.worlds} worlds, ${totals.virtualHours.toFixed(1)} virtual hours, ${totals.crashes} crashes, ` +
    `${totals.reloads} reloads, ${totals.pushed} records pushed, ${totals.delivered} delivered, ${totals.acked} acked, ` +
    `${totals.removed} removed, ${totals.reclaimed} segments reclaimed`,
);
