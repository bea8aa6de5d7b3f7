/**
 * Bundles the compiled modules of each package into its `dist/bundle`, which is what runs and ships: Node takes longer to
 * find and link hundreds of modules than to run them. Other packages stay external, so each class exists once.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, transform } from 'esbuild';
import { buildKernel } from './build-kernel.mjs';
import { lineMap } from './line-map.mjs';

/** Entry points, below each package's `dist`. The output is flat, so a thread's entry is beside the code that starts it. */
const entries = {
  protocol: ['mod.js'],
  client: ['mod.js', 'operator.js'],
  broker: [
    'src/app/mod.js',
    'src/cli/main.js',
    'connectors/postgres.js',
    'src/app/shards/thread-main.js',
    'src/app/background-worker.js',
    'src/http/exchange/body-worker.js',
    // For tests that host the bundled broker, set its clock, hold its background work or plant a fault in it.
    'src/app/cluster/balance.js',
    'src/runtime/upkeep/housekeeping.js',
    'src/runtime/upkeep/reclaimer.js',
    'src/runtime/upkeep/snapshot-keeper.js',
    'src/app/server.js',
    'src/cli/serve.js',
    'src/core/decisions/push.js',
    'src/platform/system/system-clock.js',
    'src/platform/system/system-scheduler.js',
  ],
  tasks: [
    'tasks/mod.js',
    'worker/worker.js',
    'worker/child.js',
    'command/command.js',
    'command/main.js',
    'testing/testing.js',
    'testing/test-broker.js',
  ],
};

/**
 * esbuild turns top-level constants into `var`, which V8 does not fold into optimized code. This makes every one that is
 * never assigned a `const` again.
 * @type {(code: string) => Promise<string>}
 */
async function restoreConstants(code) {
  /** @type {(variables: string[]) => string} */
  const except = (variables) =>
    code.replace(/^var ([\w$]+|\{.*?\}) = /gm, (text, target) =>
      target.split(/[^\w$]+/).some((name) => variables.includes(name)) ? text : `const ${target} = `,
    );
  const { warnings } = await transform(except([]), { logLimit: 0 });
  return except(warnings.filter(({ id }) => id === 'assign-to-constant').map(({ text }) => text.split('"')[1]));
}

/**
 * esbuild renames a class that refers to itself to `_Name`, which would show in stack traces and `constructor.name`.
 * @type {(code: string) => string}
 */
const restoreClasses = (code) =>
  code.replace(/^var (\w+) = (class _\1\b.*?^});/gms, (_, name, text) =>
    text.replace(new RegExp(`\\b_${name}\\b`, 'g'), name),
  );

/**
 * esbuild leaves characters such as µ in comments. One of them makes V8 keep a whole file at two bytes per character, and
 * parse it more slowly.
 * @type {(code: string) => string}
 */
const toAscii = (code) =>
  code.replace(/[\u0080-\uffff]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

const realTime = fileURLToPath(new URL('../packages/client/dist/real-time.js', import.meta.url));

/** Writes the module that `worker/lease-thread-code.d.ts` of the tasks package declares. */
async function buildLeaseThread() {
  const folder = fileURLToPath(new URL('../packages/tasks/dist/worker', import.meta.url));
  const entryPoints = [join(folder, 'lease-thread-program.js')];
  const { outputFiles } = await build({ entryPoints, bundle: true, platform: 'node', write: false });
  const code = JSON.stringify(outputFiles[0].text);
  writeFileSync(join(folder, 'lease-thread-code.js'), `export const leaseThreadCode = ${code};\n`);
}

await Promise.all([buildKernel(), buildLeaseThread()]);

for (const [name, entryPoints] of Object.entries(entries)) {
  const dist = fileURLToPath(new URL(`../packages/${name}/dist`, import.meta.url));
  const outdir = join(dist, 'bundle');
  const { outputFiles } = await build({
    absWorkingDir: dist,
    entryPoints,
    entryNames: '[name]',
    outdir,
    bundle: true,
    inject: name === 'client' || name === 'tasks' ? [realTime] : [],
    splitting: true,
    packages: 'external',
    format: 'esm',
    platform: 'neutral',
    sourcemap: true,
    sourcesContent: false,
    write: false,
    logLevel: 'warning',
  });
  const texts = new Map(outputFiles.map(({ path, text }) => [path, text]));
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir);
  for (const [path, text] of texts) {
    const isMap = path.endsWith('.map');
    writeFileSync(
      path,
      isMap ? lineMap(text, texts.get(path.slice(0, -4))) : toAscii(await restoreConstants(restoreClasses(text))),
    );
  }
}
