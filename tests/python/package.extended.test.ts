/** Installs the Python SDK and runs its checks. Needs PyPI. */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { withoutPostgres } from '../../scripts/lib/postgres.ts';
import { sized } from '../support/broker-process.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { inPython, testScenarios, testSeeds } from '../support/model/suite.ts';
import { without } from '../support/programs.ts';
import { checkout, run } from '../support/sandbox.ts';
import { installSdk, type Python, sdk } from './virtual-environment.ts';

const skip = withoutNats || withoutPostgres(['postgres']) || without('openssl');

describe(`the Python SDK on ${await run(checkout, ['python3', '--version'])}`, () => {
  let home: string;
  let python: Python;

  before(async () => {
    home = await mkdtemp(join(tmpdir(), 'lanemq-python-'));
    python = await installSdk(home);
  });
  after(() => rm(home, { recursive: true, force: true }));

  it('passes the linter, as does all other Python', async () => {
    await python(checkout, 'ruff', 'check', '--no-cache');
    await python(checkout, 'ruff', 'format', '--no-cache', '--check');
  });

  it('passes the strict type checker, as does the server distribution', async () => {
    await python(
      sdk,
      'mypy',
      'src',
      'tests/programs/typed.py',
      '../python_server/src',
      '../python_server/hatch_build.py',
    );
  });

  describe('under the job model', { concurrency: 2 }, () => {
    const command = () => inPython(join(home, 'bin/python'));
    testScenarios(command);
    testSeeds(command, 0, sized(1, 60));
  });

  it('passes its tests', { skip }, async (t) => {
    const report = join(home, 'report.xml');
    const failure = await python(sdk, 'pytest', '--quiet', `--junitxml=${report}`).then(
      () => undefined,
      (error: Error) => error,
    );
    const xml = await readFile(report, 'utf8').catch(() => assert.fail(failure));
    const cases = [...xml.matchAll(/<testcase classname="([^"]*)" name="([^"]*)"[^>]*?(?:\/>|><(\w+))/g)];
    assert.notEqual(cases.length, 0, failure);
    for (const [, file, name, outcome] of cases) {
      await t.test(`${file} ${name}`, { skip: outcome === 'skipped' }, () => assert.equal(outcome, undefined));
    }
    assert.ifError(failure);
  });
});
