/**
 * Which test files run, and how. A file's name says its suite: `a.test.ts` is quick, `a.extended.test.ts` is extended, and
 * only the soak runs `a.soak.test.ts`. The lists below name files by the start of their source path.
 */
import { readdirSync, readFileSync } from 'node:fs';

/** @typedef {{ file: string, shards?: string }} Job */

const simulation = 'packages/broker/tests/simulation/';

/** Tests of one broker process, over HTTP or through the CLI. */
const apiFolders = ['access', 'cli', 'http', 'keys', 'queue-v1', 'queues', 'shards', 'streams', 'timers'].map(
  (folder) => `tests/${folder}/`,
);

/** The parts of the soak. A file belongs to the first one that matches it. */
export const soakParts = {
  worlds: [`${simulation}worlds`],
  tiering: [`${simulation}tier/`, 'packages/broker/tests/runtime/tier/', 'tests/tier/'],
  simulations: [simulation],
  units: ['packages/broker/tests/'],
  crashes: ['tests/durability/', 'tests/connectors/'],
  network: ['tests/cluster/network/'],
  clusters: ['tests/cluster/'],
  releases: ['tests/releases/', 'tests/install/', 'tests/other-clients/'],
  model: ['tests/tasks/model-'],
  python: ['tests/python/'],
  churn: ['tests/queues/scenarios-queue-churn', 'tests/queues/scenarios-counters'],
  scale: ['tests/queues/scenarios-'],
  api: apiFolders,
  clients: ['tests/'],
  shards: [],
};

/** The part `shards` of the soak runs these on brokers with three shards. */
const alsoOnShards = [
  'tests/cli/commands',
  'tests/client/consume',
  'tests/client/filters',
  'tests/client/merged-equals-sequential',
  'tests/client/merged-transactions',
  'tests/client/scope',
  'tests/durability/kill',
  'tests/durability/transaction',
  'tests/http/queen-mode',
  'tests/keys/locks',
  'tests/queue-v1/queue-v1',
  'tests/queues/behaviours',
  'tests/queues/browse',
  'tests/queues/configure',
  'tests/queues/dead-letters',
  'tests/queues/due',
  'tests/queues/ephemeral',
  'tests/queues/groups',
  'tests/queues/reads',
  'tests/streams/claims',
  'tests/streams/streams',
  'tests/timers/timers',
];

/** Files that start first, in this order, so that no core waits for one of them at the end. */
const longest = [
  'tests/python/',
  'tests/install/',
  'tests/runtimes/',
  'tests/manual/site',
  'tests/other-clients/go-client',
  'tests/tier/',
  'tests/cluster/faults',
  'tests/cluster/shards',
  'tests/durability/',
  'tests/tasks/model-',
  ...apiFolders,
  'tests/manual/examples',
  'tests/tasks/',
  'tests/repository/runner',
  'packages/broker/tests/storage/backup/',
  simulation,
  'tests/client/',
  'tests/releases/',
  'tests/dashboard/',
];

/** Tests that are not run with several shards, by the beginning of their paths, and why. */
const oneShardFiles = {
  'cluster/crossed-pop': 'sets its own shards',
  'cluster/dead-leader': 'sets its own shards',
  'cluster/demand': 'sets its own shards',
  'cluster/direct-routing': 'sets its own shards and tenants',
  'cluster/faults': 'faults-on-shards.soak.test.ts repeats it with several shards',
  'cluster/grants': 'sets its own shards',
  'cluster/idle-shards': 'sets its own shards',
  'cluster/joining': 'sets its own shards',
  'cluster/just-started': 'sets its own shards',
  'cluster/guides': 'runs commands as they are printed, for a cluster with one shard',
  'cluster/listening-threads': 'sets its own shards and tenants',
  'cluster/mixed-builds': 'sets its own shards',
  'cluster/nats-settings': 'sets the number of shards itself',
  'cluster/peer-tls': 'sets the number of shards itself',
  'cluster/production': 'runs the configuration of a guide, which has one shard',
  'cluster/spread': 'sets its own shards and tenants',
  'cluster/spread-faults': 'sets its own shards',
  'cluster/steps': 'sets its own shards',
  'cluster/shards': 'says itself how many shards there are, and which tenant is in which',
  'cluster/tokens': 'sets its own shards, and reads the audit log of the default tenant',
  'cluster/transaction-batches': 'sets its own shards and tenants',
  'cluster/spread-parity': 'sets its own shards and tenants',
  'connectors/': 'sets its own shards',
  'durability/backup': 'harms files of the log in the folder of a backup',
  'durability/damage': 'harms files of the log in the data folder',
  'durability/full-disk': 'measures the disk that one log needs',
  'durability/lost-folder': 'gives the log another folder, which holds less than was written',
  'durability/snapshots': 'harms snapshots in the data folder',
  'deploy/': 'sets its own shards and tenants',
  'manual/pages': 'shows the output of a broker with one shard',
  'manual/site': 'starts no broker',
  'cluster/network/': 'sets its own shards',
  'python/': 'starts its own brokers',
  'queen-comparison/': 'compares with a single node',
  'tasks/': 'starts its own brokers',
  'releases/parity-': 'sets its own shards',
  'tier/aws': 'sets its own shards',
  'tier/erasure': 'sets its own shards',
  'tier/mixed-builds': 'sets its own shards',
  'tier/s3-client': 'starts no broker',
  'install/': 'tests the package, not the broker',
  'http/idempotency-': 'sets its own shards',
  'client/retried-push': 'sets its own shards',
  'cluster/late-copies': 'sets its own shards',
  'shards/listening-threads': 'says itself how many shards there are, and which tenant is in which',
  'shards/shards-on-threads': 'says itself how many shards there are, and which tenant is in which',
  'cli/bench': 'sets its own shards',
  'cli/shards': 'sets its own shards',
  'cli/tasks': 'sets its own shards',
  'shards/spread-binary-push': 'sets its own shards',
  'shards/spread-changes': 'says itself how many shards there are, and which tenant is in which',
  'shards/spread-keys-timers': 'sets its own shards and tenants',
  'shards/spread-streams': 'sets its own shards and tenants',
  'shards/spread-pages': 'expects no tenant beside the default one',
  'shards/spread-parity': 'sets its own shards and tenants',
  'shards/spread-queues': 'also has a broker with one shard, and deletes tenants as an operator',
  'access/tenants':
    'has requests of the default tenant beside those of others; tenants-on-shards.soak.test.ts repeats it',
};

/** @type {(file: string, prefixes: string[]) => boolean} */
const matches = (file, prefixes) => prefixes.some((prefix) => file.startsWith(prefix));

/** @type {(job: Job) => boolean} */
export const isCluster = ({ file }) =>
  matches(file, ['tests/cluster/', 'tests/tier/cluster.', 'tests/tier/erasure.', 'tests/tier/mixed-builds.']);

/**
 * Tests on a simulated host. They run with untracked-promises.cjs and their own allocator settings.
 * @type {(job: Job) => boolean}
 */
export const isSimulated = ({ file }) =>
  /^packages\/broker\/tests\/(simulation|runtime|features|storage|cluster)\//.test(file);

/** @type {(file: string) => boolean} */
const runsOnShards = (file) =>
  file.startsWith('tests/') &&
  !file.includes('-on-shards.') &&
  !matches(file.slice('tests/'.length), Object.keys(oneShardFiles));

/** @type {(file: string) => string} */
const suiteOf = (file) => /\.(extended|soak)\.test\.ts$/.exec(file)?.[1] ?? 'quick';

/** Lists sources rather than compiled files, so that output left by a deleted test never runs. */
function testFiles() {
  return ['tests', 'packages/broker/tests'].flatMap((folder) =>
    readdirSync(new URL(`../${folder}`, import.meta.url), { recursive: true })
      .filter((name) => name.endsWith('.test.ts'))
      .map((name) => `${folder}/${name}`)
      .sort(),
  );
}

/**
 * @param {string} suite quick, extended, full, or all, which includes the files that only the soak runs
 * @param {string} [shards] runs every file that allows it with this many shards
 * @returns {Job[]}
 */
export function jobsOf(suite, shards) {
  const all = testFiles();
  const full = all.filter((file) => suiteOf(file) !== 'soak');
  const only = (name) => all.filter((file) => suiteOf(file) === name);
  const chosen = { quick: only('quick'), extended: only('extended'), full, all }[suite];
  if (chosen === undefined) throw new Error(`unknown suite "${suite}": use quick, extended or full`);
  return chosen.filter((file) => shards === undefined || runsOnShards(file)).map((file) => ({ file, shards }));
}

/** @type {(part: string) => Job[]} */
export function soakJobsOf(part) {
  const names = Object.keys(soakParts);
  if (!names.includes(part)) throw new Error(`unknown part of the soak "${part}": use ${names.join(', ')}`);
  if (part === 'shards') return jobsOf('all', '3').filter(({ file }) => matches(file, alsoOnShards));
  return jobsOf('all').filter(({ file }) => names.find((name) => matches(file, soakParts[name])) === part);
}

/** @type {(file: string) => string} */
export const compiled = (file) => file.replace('tests/', 'dist/tests/').replace(/\.ts$/, '.js');

/** Files that may share a process, by the starts of their paths, and how many a process gets at most. The first match counts. */
const batchGroups = [
  // virtual-host.ts replaces a timer while it loads the SDK, so no earlier file may have loaded that.
  { prefixes: [`${simulation}network/`, 'tests/tasks/model-'], size: 1 },
  { prefixes: [simulation], size: 10 },
  { prefixes: ['packages/broker/tests/'], size: 30 },
  { prefixes: apiFolders, size: 15 },
  { prefixes: ['tests/client/'], size: 20 },
  { prefixes: ['tests/tasks/'], size: 5 },
  { prefixes: ['tests/releases/parity-'], size: 1 },
  { prefixes: ['tests/releases/'], size: 10 },
];

/**
 * A top-level statement that changes a global or the environment, a global tracer, or fake timers, which cannot drive a timer
 * that a module has started for an earlier file.
 */
const changesProcess = /^(delete |Object\.assign\()?(globalThis|process\.env)\b|\.register\(\)|mock\.timers/m;

/**
 * Groups the jobs that can share a process. The same jobs always give the same batches, so a failure can be repeated.
 * The soak gives each file a process, which also shows that none depends on another.
 * @type {(jobs: Job[], isSoak: boolean) => Job[][]}
 */
export function batchesOf(jobs, isSoak) {
  /** @type {Map<unknown, { size: number, jobs: Job[] }>} */
  const kinds = new Map();
  for (const job of jobs) {
    const source = readFileSync(new URL(`../${job.file}`, import.meta.url), 'utf8');
    const group = batchGroups.findIndex(({ prefixes }) => matches(job.file, prefixes));
    // Importing documented-responses.ts turns its check on for the whole process.
    const traits = [group, isSimulated(job), source.includes('documented-responses')];
    // With several shards, tested-shards.ts changes the environment when it is first imported.
    const isAlone = isSoak || group < 0 || job.shards !== undefined || changesProcess.test(source);
    const kind = isAlone ? job : traits.join();
    if (!kinds.has(kind)) kinds.set(kind, { size: batchGroups[group]?.size ?? 1, jobs: [] });
    kinds.get(kind).jobs.push(job);
  }
  const batches = [...kinds.values()].flatMap(({ size, jobs }) => {
    const length = Math.ceil(jobs.length / size);
    return Array.from({ length }, (_, batch) => jobs.filter((_, index) => index % length === batch));
  });
  const rank = ([{ file }]) => [...longest, ''].findIndex((prefix) => file.startsWith(prefix));
  return batches.sort((a, b) => rank(a) - rank(b) || b.length - a.length);
}

/**
 * How long a file may go without a test that starts or ends, before it is taken to hang.
 * @type {(job: Job, isSoak: boolean) => number}
 */
export function timeoutSecondsOf({ file }, isSoak) {
  if (isSoak) return 70 * 60;
  // A whole run of pytest, or the build of a release, is a single step.
  if (matches(file, ['tests/python/', 'tests/install/'])) return 45 * 60;
  return isCluster({ file }) ? 15 * 60 : 5 * 60;
}
