/** Builds the Python wheels in a fresh clone, and uses them where there is no Node. Needs git, npm and PyPI. */
import assert from 'node:assert/strict';
import { readdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { checkCommand, followTutorial } from './checks.ts';
import { createSandbox, environment, run, type Sandbox } from './sandbox.ts';

describe('the Python wheels', () => {
  let sandbox: Sandbox;
  let wheels: string;
  /** A PATH without Node. */
  let programs: string;

  before(async () => {
    sandbox = await createSandbox();
    [wheels, programs] = [await sandbox.directory(), await sandbox.directory()];
    const build = ['python3', '-m', 'pip', 'wheel', '--no-deps', '-w', wheels];
    const trust = { NODE_EXTRA_CA_CERTS: environment['NPM_EXTRA_CA_CERTS'] };
    await run(sandbox.source, [...build, './packages/python', './packages/python_server'], {
      ...trust,
      ...environment,
    });
    await symlink(await run(wheels, ['python3', '-c', 'import sys; print(sys.executable)']), join(programs, 'python3'));
    for (const name of ['bash', 'curl', 'git', 'rm', 'script', 'stty', 'touch', 'uname']) {
      await symlink(await run(wheels, ['sh', '-c', `command -v ${name}`]), join(programs, name));
    }
  });
  after(() => sandbox.remove());

  it('have the version of the broker', async () => {
    const version = await run(sandbox.source, ['node', '-p', 'require("./package.json").version']);
    const [sdk, server] = (await readdir(wheels)).sort();
    assert.equal(sdk, `lanemq-${version}-py3-none-any.whl`);
    assert.match(server, new RegExp(`^lanemq_server-${version}-py3-none-manylinux_2_\\d+_\\w+\\.whl$`));
    assert.equal(await run(sandbox.source, ['git', 'status', '--short']), '');
  });

  it("run the tutorial, the guide's first example, the dashboard and the connectors", async () => {
    const project = await sandbox.directory();
    await followTutorial('docs/tutorial-python.md', project, { '/path/to/wheels': wheels }, { PATH: programs });
    const PATH = `${join(project, '.venv/bin')}:${programs}`;
    await followTutorial('docs/guides/python.md', await sandbox.directory(), {}, { PATH });
    const lanemq = join(project, '.venv/bin/lanemq');
    await checkCommand(project, lanemq);
    // The relay loads its PostgreSQL client before it finds that there is no server.
    const relay = run(project, [lanemq, 'outbox', 'status', '--database-url', `postgres:///app?host=${project}`]);
    await assert.rejects(relay, /lanemq outbox: .*ENOENT/);
  });

  it('are not needed for the SDK, which installs from a git URL', async () => {
    const project = await sandbox.directory();
    const env = { ...environment, PATH: programs };
    await run(project, [join(programs, 'python3'), '-m', 'venv', '.'], env);
    await run(project, ['bin/pip', 'install', `${sandbox.gitUrl}#subdirectory=packages/python`], env);
    assert.match(await run(project, ['bin/python', '-m', 'lanemq', 'worker', '--help'], env), /--concurrency/);
  });
});
