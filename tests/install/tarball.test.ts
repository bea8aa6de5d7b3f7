/** Installs from tarballs that are packed in a fresh clone. Needs git and the npm registry. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { slow, soakTest } from '../e2e/broker-process.ts';
import { checkClient, checkCommand, checkContents, checkExamples } from './checks.ts';
import { createSandbox, run, type Sandbox } from './sandbox.ts';

describe('installing from a tarball', () => {
  let sandbox: Sandbox;
  let client: string;
  let protocol: string;
  let broker: string;

  async function pack(...args: string[]): Promise<string[]> {
    const directory = await sandbox.project();
    const names = await run(sandbox.source, [
      'npm',
      'pack',
      '--loglevel=warn',
      '--pack-destination',
      directory,
      ...args,
    ]);
    return (names.match(/^\S+\.tgz$/gm) ?? []).map((name) => join(directory, name));
  }

  before(async () => {
    sandbox = await createSandbox();
    // The client comes first: it must not depend on another package having been packed.
    [client] = await pack('-w', 'packages/client');
    if (slow) [protocol, broker] = await pack('-w', 'packages/protocol', '-w', 'packages/broker');
  });
  after(() => sandbox.remove());

  it('gives the command, the dashboard, the embedded broker and the client, also globally', async () => {
    const untracked = [
      'examples/saas/.env',
      'examples/saas/node_modules/a/a.js',
      'deploy/my [1] nöte.key',
      'docs/new/a.md',
    ];
    for (const path of untracked) {
      await mkdir(dirname(join(sandbox.source, path)), { recursive: true });
      await writeFile(join(sandbox.source, path), 'secret');
    }
    const [tarball] = await pack();
    for (const path of untracked) await rm(join(sandbox.source, path));
    const project = await sandbox.project(tarball);
    await run(project, ['npm', 'ci']);
    const isPacked = (path: string) => existsSync(join(project, 'node_modules/lanemq', path));
    assert.deepEqual([...untracked, 'examples/saas/package.json'].filter(isPacked), ['examples/saas/package.json']);
    await checkCommand(project);
    checkContents(project);
    await checkClient(project, 'lanemq/client', "export { OutboxRelay } from 'lanemq/postgres';");
    const prefix = await sandbox.project();
    await run(prefix, ['npm', 'install', '--global', '--prefix', prefix, tarball]);
    await checkCommand(prefix, join(prefix, 'bin/lanemq'));
    assert.equal(await run(sandbox.source, ['git', 'status', '--short']), '');
  });

  it('works for @lanemq/client alone', async () => {
    await checkClient(
      await sandbox.project(client),
      '@lanemq/client',
      `import * as operator from '@lanemq/client/operator';
       queueMicrotask(() => { if (operator.LaneError !== LaneError) throw new Error('two classes'); });`,
    );
  });

  soakTest('works for the broker workspace alone', async () => {
    const project = await sandbox.project(broker);
    checkContents(project);
    await checkExamples(project);
  });

  soakTest('works for the three workspaces together', async () => {
    const project = await sandbox.project(protocol, client, broker);
    await checkCommand(project);
    await checkClient(project, '@lanemq/client', "export { limits } from '@lanemq/protocol';");
  });
});
