/** Compiles and runs `library-values.mts` in a project with the real AI SDKs and ORMs. */
import assert from 'node:assert/strict';
import { cp, mkdtemp, rm, symlink } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { build } from 'esbuild';
import { Postgres, withoutPostgres } from '../../scripts/lib/postgres.ts';
import { soakTest } from '../support/broker-process.ts';
import { install, quiet } from '../support/install/runtimes.ts';
import { checkout, run } from '../support/sandbox.ts';

const cache = join(homedir(), '.cache/lanemq-libraries');
const program = 'library-values.mts';
let project: string;

before(async () => {
  await install(cache, {
    '@ai-sdk/openai': '4.0.145',
    '@anthropic-ai/sdk': '1.25.0',
    '@types/node': '26.6.13',
    ai: '7.1.25',
    axios: '1.23.0',
    'decimal.js': '10.6.0',
    'drizzle-orm': '0.45.4',
    openai: '7.83.0',
    pg: '8.23.1',
    sequelize: '6.37.8',
    stripe: '23.4.0',
    typeorm: '1.1.4',
    typescript: '5.9.3',
    zod: '4.7.4',
  });
  project = await mkdtemp(join(cache, 'project-'));
  for (const name of [program, 'library-errors.mts', 'model-responses.json'])
    await cp(join(checkout, 'tests/runtimes', name), join(project, name));
  // As in the published package, the dependencies are bundled, so the project's declarations cannot name them.
  const tasks = join(project, 'node_modules/@lanemq/tasks');
  for (const name of ['tasks', 'client', 'protocol']) {
    const target = name === 'tasks' ? tasks : join(tasks, 'node_modules/@lanemq', name);
    for (const path of ['package.json', 'dist'])
      await cp(join(checkout, 'packages', name, path), join(target, path), { recursive: true });
  }
  await symlink(join(checkout, 'packages/broker'), join(project, 'node_modules/lanemq'));
});
after(() => rm(project, { recursive: true, force: true }));

for (const [name, home] of Object.entries({ 'TypeScript 5': cache, "the repository's TypeScript": checkout })) {
  (home === checkout ? test : soakTest)(`${name} compiles the values' types, with declarations`, async () => {
    const flags = '--strict --declaration --skipLibCheck --module nodenext --target es2022 --types node --outDir out';
    assert.equal(await run(project, [join(home, 'node_modules/.bin/tsc'), ...flags.split(' '), program]), '');
  });
}

test('values arrive whole in each place of a job', { skip: withoutPostgres(['postgres']) }, async (t) => {
  const postgres = await Postgres.start();
  t.after(() => postgres.dispose());
  await build({ absWorkingDir: project, entryPoints: [program], outfile: 'main.mjs' });
  const output = await run(project, [process.execPath, '--test-reporter=tap', 'main.mjs', postgres.url()], quiet);
  assert.match(output, /^# pass 4$/m);
});

test('the copy of an error takes the same branch', { skip: withoutPostgres(['postgres']) }, async (t) => {
  const postgres = await Postgres.start();
  t.after(() => postgres.dispose());
  await build({ absWorkingDir: project, entryPoints: ['library-errors.mts'], outfile: 'errors.mjs' });
  assert.match(await run(project, [process.execPath, 'errors.mjs', postgres.url()], quiet), /^9 errors$/m);
});
