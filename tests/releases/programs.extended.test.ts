/** What the manual of the latest release shows keeps working on this build. packages/python/tests does the same for Python. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { cp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';
import { documentedExamples, programOf } from '../support/manual/documented-examples.ts';
import { assertPrints, shownOutputs } from '../support/manual/example-outputs.ts';
import { buildRelease, latestRelease } from '../support/release-build.ts';
import { checkout, environment, run } from '../support/sandbox.ts';
import { publicNames } from './public-names.ts';

const release = await buildRelease(latestRelease);
const read = (root: string, path: string) => readFileSync(join(root, path), 'utf8');

/** Documented names that were removed on purpose. The changelog must name each. */
const removed: string[] = [];

it(`keeps every export, method, command, flag, variable and route that ${latestRelease} documents`, async () => {
  const pages = readdirSync(join(release, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((page) => page.endsWith('.md') && !/^(internals|testing|dependencies)/.test(page))
    .map((page) => `docs/${page}`);
  const manual = ['README.md', 'packages/client/README.md', 'packages/tasks/README.md', ...pages];
  const wordsOf = (text: string) => text.match(/[\w-]+/g);
  const words = new Set(manual.flatMap((page) => wordsOf(read(release, page))));
  const documented = (await publicNames(release)).filter((name) =>
    wordsOf(name).every((word, index) => index === 0 || words.has(word)),
  );
  for (const name of ['export @lanemq/client LaneClient#queue', 'flag serve --port', 'route POST /api/v1/push'])
    assert.ok(documented.includes(name), name);

  const current = new Set(await publicNames(checkout));
  const missing = documented.filter((name) => !current.has(name) && !removed.includes(wordsOf(name).at(-1)));
  assert.deepEqual(missing, []);
  for (const name of removed) assert.ok(read(checkout, 'CHANGELOG.md').includes(`\`${name}\``), name);
});

describe(`the examples of ${latestRelease}`, () => {
  // The directory is inside the checkout, so that the examples import its packages.
  const folder = join(checkout, 'dist/tests/released-examples');
  const comments = documentedExamples(join(release, 'packages/client/src'));
  let broker: BrokerProcess;
  const execute = (name: string) =>
    run(folder, [process.execPath, `${name}.js`], { ...environment, LANEMQ_URL: broker.url });

  before(async () => {
    await cp(join(release, 'examples'), folder, { recursive: true });
    await writeFile(join(folder, 'comments.ts'), programOf(comments));
    const config = {
      extends: join(checkout, 'tsconfig.base.json'),
      compilerOptions: { types: ['node'], lib: ['ES2023', 'DOM'], composite: false, noUnusedLocals: false },
      exclude: ['saas'],
    };
    await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(config));
    // The compiler fails on a type error, too.
    await run(folder, [join(checkout, 'node_modules/.bin/tsc')]);
    broker = await BrokerProcess.start();
  });
  after(() => Promise.all([broker?.dispose(), rm(folder, { recursive: true })]));

  const current = shownOutputs(checkout);
  for (const [name, shown] of Object.entries(shownOutputs(release))) {
    const path = `examples/${name}.ts`;
    // tests/manual/examples.extended.test.ts runs those that have not changed.
    if (current[name] === shown && existsSync(join(checkout, path)) && read(checkout, path) === read(release, path))
      continue;
    it(`${name} prints what its guide showed`, async () => assertPrints(name, await execute(name), shown));
  }

  it("those in the client's doc comments run", async () => {
    assert.deepEqual(
      (await execute('comments')).split('\n'),
      comments.map(({ place }) => place),
    );
  });
});
