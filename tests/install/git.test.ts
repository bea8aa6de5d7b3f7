/** Installs from a git URL, for which npm builds the sources. Needs git and the npm registry. */
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { soakTest } from '../e2e/broker-process.ts';
import { checkCommand, checkContents, checkExamples, followTutorial } from './checks.ts';
import { createSandbox, run, type Sandbox } from './sandbox.ts';

describe('installing from a git URL', () => {
  let sandbox: Sandbox;
  before(async () => {
    sandbox = await createSandbox();
  });
  after(() => sandbox.remove());

  it('runs the tutorial, and gives its project the command, the dashboard, the embedded broker and the client', async () => {
    const project = await sandbox.directory();
    await followTutorial('docs/tutorial.md', project, { 'git+file:///path/to/lanemq': sandbox.gitUrl });
    await checkCommand(project);
    checkContents(project);
    await checkExamples(project);
  });

  soakTest('works globally', async () => {
    const prefix = await sandbox.project();
    await run(prefix, ['npm', 'install', '--global', '--prefix', prefix, sandbox.gitUrl]);
    await checkCommand(prefix, join(prefix, 'bin/lanemq'));
  });

  soakTest('works with npx', async (t) => {
    const project = await sandbox.project();
    // npx installs into npm's cache; the command reports where, so that the test can clean up.
    const script = 'lanemq --version && command -v lanemq';
    const [version, command] = (
      await run(project, ['npx', '--yes', '--package', sandbox.gitUrl, '--call', script])
    ).split('\n');
    const [installed] = /^.*\/_npx\/\w+/.exec(command) ?? assert.fail(command);
    t.after(() => rm(installed, { recursive: true }));
    assert.match(version, /^\d+\.\d+\.\d+$/);
    await checkCommand(project, command);
  });
});
