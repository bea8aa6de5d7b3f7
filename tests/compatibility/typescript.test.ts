/** Runs earlier releases' tests of the TypeScript SDKs and of their examples against this build. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { after, describe, it } from 'node:test';
import { build, type Plugin } from 'esbuild';
import { withoutPostgres } from '../../scripts/lib/postgres.ts';
import { without } from '../deploy/programs.ts';
import { withoutBrowser } from '../e2e/chromium.ts';
import { release07 } from '../install/release-build.ts';
import { checkout, environment, run } from '../install/sandbox.ts';
import { differences } from './differences.ts';
import { checkOutTests, checkResults, chosenFiles, leftOutOf, type Result, releases } from './release-tests.ts';

/** Private modules that the tests import, and where they are now. Without them, no test of such a file could run. */
const movedModules: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  [release07]: {
    '../../../packages/broker/dist/tasks/call-order.js': 'packages/tasks/dist/tasks/call-order.js',
    '../../../packages/broker/dist/tasks/worker/unknown-tasks.js': 'packages/tasks/dist/worker/unknown-tasks.js',
    // It installs the packages by copying their files.
    './tools.ts': 'dist/tests/runtimes/tools.js',
  },
};

/** It tests an SDK or runs an example, and does not check the SDK's source code. */
function testsPublicApi(root: string, file: string): boolean {
  const text = readFileSync(join(root, file), 'utf8');
  const usesSdk = /^tests\/(tasks|client|runtimes)\//.test(file) || text.includes('dist/examples/');
  return file.endsWith('.test.ts') && usesSdk && !/packages\/client\/src|scripts\/signatures/.test(text);
}

/** Node 20 has no flag that skips a test by its name. */
function withSkips(source: string, names: readonly string[]): string {
  return source.replace(/\b(it|test)\('([^']*)'/g, (call, declare, name) =>
    names.includes(name) ? `${declare}.skip('${name}'` : call,
  );
}

/** Compiles each file by itself. Bundling is on only because esbuild rewrites no import path without it. */
function compile(release: string, root: string, sources: string[]): Promise<unknown> {
  const setup: Plugin['setup'] = (compiler) => {
    compiler.onResolve({ filter: /./ }, ({ path, kind }) => {
      if (kind === 'entry-point') return undefined;
      const moved = movedModules[release]?.[path];
      return { external: true, path: moved ? join(checkout, moved) : path.replace(/\.ts$/, '.js') };
    });
    compiler.onLoad({ filter: /\.test\.ts$/ }, ({ path }) => {
      const names = leftOutOf(differences[release][relative(root, path)] ?? {});
      return { loader: 'ts', contents: withSkips(readFileSync(path, 'utf8'), names) };
    });
  };
  return build({
    absWorkingDir: root,
    entryPoints: sources,
    outdir: 'dist',
    format: 'esm',
    platform: 'node',
    target: 'node20',
    bundle: true,
    treeShaking: false,
    logLevel: 'error',
    plugins: [{ name: 'release', setup }],
  });
}

const skip = withoutPostgres(['postgres']) || without('nginx') || withoutBrowser;

for (const release of releases) {
  const root = await checkOutTests(release);
  after(() => rm(root, { recursive: true, force: true }));
  const sources = (await run(root, ['git', 'ls-files', '*.ts', ':!packages', ':!site'])).split('\n');
  await compile(release, root, sources);
  // A release has its own copy of this file, which would run the tests of the release before it.
  const files = sources.filter((file) => !file.startsWith('tests/compatibility/') && testsPublicApi(root, file));

  describe(`the TypeScript tests of ${release}`, { skip, concurrency: 2 }, () => {
    for (const [file, entries] of chosenFiles(release, files)) {
      it(file, async (t) => {
        const program = join(root, 'dist', file.replace(/\.ts$/, '.js'));
        const report = `${program}.json`;
        const flags = [
          '--single-threaded',
          '--import=./scripts/seed-properties.mjs',
          `--test-reporter=${new URL('./reporter.js', import.meta.url)}`,
          `--test-reporter-destination=${report}`,
        ];
        const failure = await run(root, [process.execPath, ...flags, program], {
          ...environment,
          LANEMQ_TEST_SEED: '1',
        }).then(
          () => undefined,
          (error: Error) => error,
        );
        const results: Result[] = await readFile(report, 'utf8')
          .then(JSON.parse)
          .catch(() => assert.fail(failure));
        if (results.every(({ error }) => error === undefined)) assert.ifError(failure);
        await checkResults(t, entries, results);
      });
    }
  });
}
