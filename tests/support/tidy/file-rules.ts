/** Rules for which files exist, and for their names. */
import { importsOf, resolveSpecifier, sourceText, startedFilesOf } from './source-text.ts';
import { type Finding, isSource, type Rule, type Tree } from './tree.ts';

/** Sources that are started directly, or that are a package's entry. Test files are entry points by their name. */
const entryPoints: readonly string[] = [
  'packages/protocol/src/mod.ts',
  'packages/client/src/mod.ts',
  'packages/client/src/operator.ts',
  'packages/client/src/real-time.ts',
  'packages/dashboard/src/main.tsx',
  'packages/broker/kernel/kernel.ts',
  'packages/broker/src/app/mod.ts',
  'packages/broker/src/cli/main.ts',
  'packages/tasks/src/command/main.ts',
  'packages/tasks/src/tasks/mod.ts',
  'packages/tasks/src/testing/test-broker.ts',
  'packages/tasks/src/testing/testing.ts',
  'packages/tasks/src/worker/child.ts',
  'packages/tasks/src/worker/lease-thread-program.ts',
  'packages/tasks/src/worker/worker.ts',
  'packages/broker/tests/simulation/main.ts',
  'scripts/demo/main.ts',
  'scripts/openapi/api.ts',
  'scripts/openapi/mod.ts',
  'scripts/signatures/mod.ts',
  'tests/support/fuzz/main.ts',
  'tests/other-clients/queen-rust.ts',
  'tests/queen-comparison/main.ts',
  'examples/event-sourcing/main.ts',
  'examples/saas/main.ts',
  'examples/steps/server.ts',
  'benchmarks/chart.ts',
  'benchmarks/main.ts',
  'tests/support/browser/foreign-page.ts',
  'tests/support/browser/page.ts',
  'tests/support/prerequisites.ts',
  'tests/releases/write-fixture.ts',
  'tests/releases/write-folder.ts',
];

function isEntryPoint(path: string): boolean {
  return entryPoints.includes(path) || path.endsWith('.test.ts') || /^examples\/[^/]+\.ts$/.test(path);
}

function reachableFrom(tree: Tree, starts: readonly string[]): Set<string> {
  const reached = new Set<string>();
  const open = [...starts];
  for (let path = open.pop(); path !== undefined; path = open.pop()) {
    const text = tree.get(path);
    if (text === undefined || reached.has(path)) continue;
    reached.add(path);
    const source = sourceText(text);
    for (const { specifier } of [...importsOf(source), ...startedFilesOf(source)]) {
      if (specifier.startsWith('.')) open.push(resolveSpecifier(path, specifier));
    }
  }
  return reached;
}

/** Every source is reached from an entry point; sources of packages must be reached without tests. */
export const noFileIsDead: Rule = (tree) => {
  const sources = [...tree.keys()].filter(isSource);
  const entries = sources.filter(isEntryPoint);
  const shipped = reachableFrom(
    tree,
    entries.filter((path) => /^packages\/[^/]+\/src\//.test(path)),
  );
  const reached = reachableFrom(tree, entries);
  const findings: Finding[] = [];
  for (const path of sources) {
    const isShipped = /^packages\/[^/]+\/src\//.test(path);
    if (isShipped ? shipped.has(path) : reached.has(path)) continue;
    const message = isShipped
      ? 'no entry point of the packages reaches this file: use it, or remove it with its tests'
      : 'nothing reaches this file: use it, remove it, or name it as an entry point in tests/support/tidy/file-rules.ts';
    findings.push({ path, line: 0, message });
  }
  return findings;
};

const testSuffix = /(\.extended|\.soak)?\.test\.ts$/;

/** Folders whose tests cover a whole program or feature, not one source. */
const suiteFolders: readonly string[] = [
  'packages/broker/tests/simulation/',
  'packages/broker/tests/transcripts/',
  'packages/broker/tests/storage/log/',
  'tests/',
];

/** Tests that cover several sources, or a program as a whole. */
const testsOfSeveralFiles: Readonly<Record<string, string>> = {
  'packages/broker/tests/runtime/tenants/shared-tables.extended.test.ts':
    'every table that tenants share, in a whole shard',
  'packages/broker/tests/cli/process.extended.test.ts': 'the executable as a process',
  'packages/broker/tests/platform/config/documents.test.ts': 'the pages made of tables',
  'packages/broker/tests/answers/byte-answers.test.ts': 'the writers of all answers',
  'packages/broker/tests/http/parameters.test.ts': 'query strings and the parameters of a pop',
  'packages/broker/tests/runtime/long-leases.test.ts': 'acks of many leases that are worked off slowly',
  'packages/broker/tests/runtime/long-partition.extended.test.ts': 'what looks for a place in a long partition',
  'packages/broker/tests/runtime/stalls.extended.test.ts': 'work on very many rows',
  'packages/broker/tests/storage/backup/restarted-parts.extended.test.ts': 'groups of a spread queue across a restart',
  'packages/broker/tests/storage/backup/repaired-parts.extended.test.ts': 'a spread queue across a repair',
  'packages/broker/tests/storage/backup/settled-parts.extended.test.ts': 'reading queues and filters across a restore',
  'packages/broker/tests/storage/index-log.test.ts': 'the index over a real log',
  'packages/broker/tests/storage/sidecar.test.ts': 'sidecars, written and read',
};

/** The source that a test mirrors. */
const mirroredSource = (path: string): string => path.replace(testSuffix, '.ts').replace('/tests/', '/src/');

/** The test of `src/a/b.ts` is `tests/a/b.test.ts`. Other tests are in a suite folder or in the list above. */
export const testsMirrorSources: Rule = (tree) => {
  const findings: Finding[] = [];
  for (const path of tree.keys()) {
    if (!path.endsWith('.test.ts') || suiteFolders.some((folder) => path.startsWith(folder))) continue;
    if (testsOfSeveralFiles[path] !== undefined) continue;
    const source = mirroredSource(path);
    if (tree.has(source)) continue;
    const message = `there is no ${source}: call the test like the file it tests, put it into a suite folder, or list it in tests/support/tidy/file-rules.ts`;
    findings.push({ path, line: 0, message });
  }
  return findings;
};

/** File names are kebab-case, except names that tools prescribe. */
export const namesAreKebabCase: Rule = (tree) => {
  const findings: Finding[] = [];
  const form = /^[a-z0-9]+(-[a-z0-9]+)*((\.extended|\.soak)?\.test|\.d)?\.(ts|mjs)$/;
  for (const path of tree.keys()) {
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (!/\.(ts|mjs)$/.test(name) || form.test(name)) continue;
    findings.push({ path, line: 0, message: 'call it for its noun in small letters with dashes' });
  }
  return findings;
};
