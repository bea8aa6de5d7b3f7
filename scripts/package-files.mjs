/** Writes what only the packed packages need: the SDK reference, the CommonJS form of the libraries, and the list of the broker's public types. */
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { lineMap } from './line-map.mjs';
import { writeSdkPages } from './manual/sdk-pages.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));

writeSdkPages();

for (const library of ['protocol', 'client', 'tasks']) {
  const dist = join(root, 'packages', library, 'dist');
  const outdir = join(dist, 'commonjs');
  rmSync(outdir, { recursive: true, force: true });
  for (const path of readdirSync(dist, { recursive: true })) {
    if (path.endsWith('.d.ts')) cpSync(join(dist, path), join(outdir, path));
  }
  // File by file, so that the entry points keep sharing their classes.
  await build({
    absWorkingDir: dist,
    entryPoints: ['bundle/*.js'],
    outdir,
    format: 'cjs',
    platform: 'node',
    define: { 'import.meta.url': '__filename' },
    sourcemap: true,
    sourcesContent: false,
    tsconfigRaw: { compilerOptions: { alwaysStrict: true } },
  });
  for (const name of readdirSync(outdir).filter((each) => each.endsWith('.js'))) {
    const [code, map] = [name, `${name}.map`].map((file) => readFileSync(join(outdir, file), 'utf8'));
    writeFileSync(join(outdir, `${name}.map`), lineMap(map, code));
  }
  writeFileSync(join(outdir, 'package.json'), '{"type":"commonjs"}\n');
}

// `lanemq/postgres`, for CommonJS applications such as those of NestJS.
const [connectors, commonjs] = ['connectors', 'commonjs'].map((name) => join(root, 'packages/broker/dist', name));
rmSync(commonjs, { recursive: true, force: true });
for (const path of readdirSync(connectors, { recursive: true })) {
  if (/^(postgres|outbox.+)\.d\.ts$/.test(path)) cpSync(join(connectors, path), join(commonjs, path));
}
await build({
  entryPoints: [join(connectors, 'postgres.js')],
  absWorkingDir: connectors,
  outdir: commonjs,
  bundle: true,
  packages: 'external',
  format: 'cjs',
  platform: 'node',
  tsconfigRaw: { compilerOptions: { alwaysStrict: true } },
});
writeFileSync(join(commonjs, 'package.json'), '{"type":"commonjs"}\n');

// Of the broker's compiled modules, only the declarations that its entry point reaches are packed.
const compiled = join(root, 'packages/broker/dist/src');
const compiler = join(root, 'node_modules/typescript/bin/tsc');
const listing = ['--ignoreConfig', '--listFilesOnly', '--module', 'nodenext', join(compiled, 'app/mod.d.ts')];
const kept = execFileSync(process.execPath, [compiler, ...listing], { encoding: 'utf8' })
  .split('\n')
  .filter((path) => path.startsWith(compiled))
  .map((path) => `!/${relative(compiled, path)}\n`);
writeFileSync(join(compiled, '.npmignore'), ['*.js\n*.map\n*.d.ts\n.tsbuildinfo\n', ...kept].join(''));
