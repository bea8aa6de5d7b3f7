/**
 * Builds the pages into packages/broker/dist/dashboard: hashed files, compressed, and `index.html`, which names them.
 * With `--watch` they are built again at every change.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brotliCompressSync, constants, gzipSync } from 'node:zlib';
import { build, context } from 'esbuild';

const here = fileURLToPath(new URL('.', import.meta.url));
const target = join(here, '../broker/dist/dashboard');

/** Files that are compressed already. */
const isPacked = (name) => name.endsWith('.woff2');

function write(name, bytes) {
  writeFileSync(join(target, name), bytes);
  if (isPacked(name)) return;
  const params = { [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length };
  writeFileSync(join(target, `${name}.br`), brotliCompressSync(bytes, { params }));
  writeFileSync(join(target, `${name}.gz`), gzipSync(bytes, { level: 9 }));
}

/** The page with the names that its scripts, stylesheet and fonts have in this build. */
function pageOf(outputs) {
  const names = Object.keys(outputs).map((path) => basename(path));
  const [, { imports }] = Object.entries(outputs).find(([path]) => /^main-.*\.js$/.test(basename(path)));
  const scripts = imports
    .filter(({ kind }) => kind === 'import-statement')
    .map(({ path }) => `<link rel="modulepreload" href="assets/${basename(path)}">`);
  const named = (pattern) => names.filter((name) => pattern.test(name));
  const fonts = named(/\.woff2$/).map(
    (name) => `<link rel="preload" href="assets/${name}" as="font" type="font/woff2" crossorigin>`,
  );
  return readFileSync(join(here, 'src/index.html'), 'utf8')
    .replace('<!-- preloaded -->', [...fonts, ...scripts].join('\n    '))
    .replace('style.css', named(/^style-.*\.css$/)[0])
    .replace('main.js', named(/^main-.*\.js$/)[0])
    .replace('icon.svg', named(/^icon-.*\.svg$/)[0]);
}

/**
 * The licences of the third-party packages among the inputs.
 * @type {(inputs: object) => string}
 */
function licensesOf(inputs) {
  const folders = Object.keys(inputs).flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
  return [...new Set(folders)]
    .map(
      (folder) => `${folder.split('node_modules/').at(-1)}\n\n${readFileSync(join(here, folder, 'LICENSE'), 'utf8')}`,
    )
    .join('\n\n');
}

const writeFiles = {
  name: 'write-files',
  setup(builder) {
    builder.onEnd(({ errors, metafile, outputFiles }) => {
      if (errors.length > 0) return;
      rmSync(target, { recursive: true, force: true });
      mkdirSync(target, { recursive: true });
      for (const { path, contents } of outputFiles) write(basename(path), Buffer.from(contents));
      write('index.html', Buffer.from(pageOf(metafile.outputs)));
      writeFileSync(`${target}-licenses.txt`, licensesOf(metafile.inputs));
    });
  },
};

/** Leaves out what a bundler cannot tell is unused: the SDK's consumer loops, push buffer, acks, transactions, lock handles, checks of arguments and of several addresses, redirects, parts of its pops, and its HTTP client for Node. */
const withoutUnused = {
  name: 'without-unused',
  setup(builder) {
    const emptied =
      /client[\\/]dist[\\/](arguments[\\/]|consumer[\\/](ack|ack-sender|lease|results)\.js$|transactions[\\/]transaction(-sender)?\.js$|keys[\\/]lock\.js$|transport[\\/](address-check|redirects)\.js$|queue-v1[\\/]queue-v1-consumer\.js$)/;
    builder.onLoad({ filter: emptied }, ({ path }) => ({
      contents: [...readFileSync(path, 'utf8').matchAll(/^export (?:const|class|(?:async )?function) (\w+)/gm)]
        .map(
          ([, name]) => `export function ${name}(${name === 'readArgument' ? 'a, b, value) { return value }' : ') {}'}`,
        )
        .join('\n'),
    }));
    // Only the manual shows what an error code means. The view that explains a queue's options gets its own copy of their table.
    builder.onResolve({ filter: /^@lanemq\/protocol$/ }, ({ importer }) =>
      basename(importer) === 'queue-options.tsx' ? { path: 'protocol', namespace: 'explained' } : null,
    );
    builder.onLoad({ filter: /^protocol$/, namespace: 'explained' }, () => ({
      contents: `export * from './mod.js'; export { queueOptionTable } from './queue-options.js?explained'`,
      resolveDir: join(here, '../protocol/dist'),
    }));
    builder.onLoad({ filter: /(client|protocol)[\\/]dist[\\/](errors|queue-options)\.js$/ }, ({ path, suffix }) =>
      suffix
        ? null
        : {
            contents: readFileSync(path, 'utf8').replace(/\bmeaning:([\s+]+('(\\.|[^'\\])*'|"(\\.|[^"\\])*"))+,?/g, ''),
          },
    );
    builder.onLoad({ filter: /client[\\/]dist[\\/]consumer[\\/]consumer\.js$/ }, () => ({
      contents: 'export function runConsumer() { throw new Error("the dashboard has no consumer") }',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]consumer[\\/](start-check|binary-pop)\.js$/ }, () => ({
      contents:
        'function unused() { throw new Error("the dashboard does not pop") } export { unused as defaultStartMistake, unused as startMistake, unused as readPopped }',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]producer[\\/]buffer\.js$/ }, ({ path }) => ({
      contents: `${readFileSync(path, 'utf8').replace('new MessageBuffer(', 'unused(')}
        function unused() { throw new Error("the dashboard buffers no pushes") }`,
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]producer[\\/]shared-pushes\.js$/ }, () => ({
      contents:
        'export const pushItemsMax = 1000; export class SharedPushes { constructor(send) { this.send = send } }',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]transport[\\/]socket-dispatcher\.js$/ }, () => ({
      contents: 'export const socketDispatcher = undefined',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]transport[\\/]shard-map\.js$/ }, () => ({
      contents: 'export class ShardMap { learn() {} ofPartition() {} }',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]transport[\\/]host-fetch\.js$/ }, () => ({
      contents: 'export function hostFetch() { throw new Error("a browser cannot set Host") }',
    }));
    builder.onLoad({ filter: /client[\\/]dist[\\/]transport[\\/]node-dispatch\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        'export function fastFetch',
        'export { plainFetch as fastFetch }; function unused',
      ),
    }));
  },
};

/** The first view loads every module that `operator.js` exports, so only the views that need these modules get them. */
const jobModulesLater = {
  name: 'job-modules-later',
  setup(builder) {
    builder.onResolve({ filter: /^@lanemq\/client\/operator$/ }, ({ importer }) =>
      /^(customer|(bulk-)?actions|schedules|tasks|job-(table|page))\.tsx$/.test(basename(importer))
        ? { path: join(here, '../client/dist/operator.js'), suffix: '?all' }
        : null,
    );
    builder.onLoad({ filter: /client[\\/]dist[\\/]operator\.js$/ }, ({ path, suffix }) =>
      suffix
        ? null
        : {
            contents: readFileSync(path, 'utf8').replace(
              /^export .*\/((customer|bulk|schedule)-|job-(correction|durations)).*$/gm,
              '',
            ),
          },
    );
  },
};

const options = {
  absWorkingDir: here,
  entryPoints: { main: 'src/main.tsx', style: 'src/style/main.css', icon: 'src/icon.svg' },
  entryNames: '[name]-[hash]',
  chunkNames: '[name]-[hash]',
  assetNames: '[name]-[hash]',
  outdir: target,
  bundle: true,
  splitting: true,
  format: 'esm',
  target: ['chrome140', 'firefox135', 'safari18.4'],
  // The modules instead of the bundles, so that a page loads only those that it uses.
  alias: {
    '@lanemq/client': '../client/dist/mod.js',
    '@lanemq/client/operator': '../client/dist/operator.js',
    '@lanemq/protocol': '../protocol/dist/mod.js',
  },
  jsx: 'automatic',
  jsxImportSource: 'preact',
  loader: { '.woff2': 'file', '.svg': 'copy' },
  minify: true,
  charset: 'utf8',
  metafile: true,
  write: false,
  logLevel: 'warning',
  plugins: [withoutUnused, jobModulesLater, writeFiles],
};

if (process.argv.includes('--watch')) await (await context(options)).watch();
else await build(options);
