/** Runs earlier releases' tests of the Python SDK, which include its examples, against this build. */
import assert from 'node:assert/strict';
import { copyFile, readFile, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { withoutPostgres } from '../../scripts/lib/postgres.ts';
import { withoutNats } from '../cluster/nats-servers.ts';
import { without } from '../deploy/programs.ts';
import { release07 } from '../install/release-build.ts';
import { checkout, run } from '../install/sandbox.ts';
import { installSdk, interpreters, type Python } from '../python/virtual-environment.ts';
import { checkOutTests, checkResults, chosenFiles, leftOutOf, releases } from './release-tests.ts';

const skip = withoutNats || withoutPostgres(['postgres']) || without('openssl');
/** In a JUnit report: the name, and for a test that did not pass, the outcome and its text. */
const testCase = /<testcase classname="[^"]*" name="([^"]*)"[^>]*?(?:\/>|><(\w+)[^>]*>([^<]*))/g;
const entities = { lt: '<', gt: '>', amp: '&', quot: '"' };
const unescaped = (text: string) => text.replace(/&(lt|gt|amp|quot);/g, (_, name) => entities[name]);

for (const release of releases) {
  const root = await checkOutTests(release);
  after(() => rm(root, { recursive: true, force: true }));
  // Its tests build other releases with a compiled helper.
  await symlink(join(checkout, 'dist'), join(root, 'dist'));
  // test_layers.py checks the SDK's source code.
  const paths = ['packages/python/tests/test_*.py', ':!*/test_layers.py'];
  const files = (await run(root, ['git', 'ls-files', ...paths])).split('\n');
  const plugins = ['left_out', ...(release === release07 ? ['moved_modules'] : [])];

  describe(`the Python tests of ${release}`, { skip, concurrency: 2 }, () => {
    const project = join(root, 'packages/python');
    let python: Python;
    before(async () => {
      python = await installSdk(interpreters[0], join(root, 'venv'), project);
      for (const name of plugins)
        await copyFile(join(checkout, `tests/compatibility/${name}.py`), join(project, `${name}.py`));
    });

    for (const [file, entries] of chosenFiles(release, files)) {
      it(file, async (t) => {
        const report = join(root, `${file}.xml`);
        const flags = [
          '--quiet',
          '--tb=short',
          '-n0',
          `--junitxml=${report}`,
          ...plugins.flatMap((name) => ['-p', name]),
        ];
        const leftOut = `--left-out=${JSON.stringify(leftOutOf(entries))}`;
        const failure = await python(project, 'pytest', ...flags, leftOut, join(root, file)).then(
          () => undefined,
          (error: Error) => error,
        );
        const xml = await readFile(report, 'utf8').catch(() => assert.fail(failure));
        const results = [...xml.matchAll(testCase)].map(([, name, outcome, text]) => ({
          name: unescaped(name),
          skip: outcome === 'skipped',
          error: outcome === undefined || outcome === 'skipped' ? undefined : unescaped(text),
        }));
        if (results.every(({ error }) => error === undefined)) assert.ifError(failure);
        await checkResults(t, entries, results);
      });
    }
  });
}
