/** Installs the runtimes and frameworks once, and makes projects in which they find the SDK as a package. */
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { checkout, environment, run } from '../sandbox.ts';

const dependencies = {
  '@nestjs/common': '12.9.0',
  '@nestjs/core': '12.9.0',
  bun: '1.5.0',
  deno: '2.9.10',
  jest: '30.5.2',
  next: '16.5.3',
  react: '19.3.1',
  'react-dom': '19.3.1',
  'reflect-metadata': '0.2.2',
  rxjs: '7.8.2',
};
const cache = join(homedir(), '.cache/lanemq-runtimes');

export const tool = (name: string): string => join(cache, 'node_modules/.bin', name);
export const quiet = { ...environment, NEXT_TELEMETRY_DISABLED: '1', DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };

/** Installs packages into a directory that is kept between runs. */
export async function install(cache: string, dependencies: Readonly<Record<string, string>>): Promise<void> {
  const manifest = JSON.stringify({ private: true, dependencies });
  const mark = join(cache, 'installed');
  if (existsSync(mark) && (await readFile(mark, 'utf8')) === manifest) return;
  await mkdir(cache, { recursive: true });
  await writeFile(join(cache, 'package.json'), manifest);
  await run(cache, ['npm', 'install'], quiet);
  await writeFile(mark, manifest);
}

/** A directory with these files, below the tools. The caller deletes it. */
export async function createProject(files: Readonly<Record<string, string>>): Promise<string> {
  await install(cache, dependencies);
  const project = await mkdtemp(join(cache, 'project-'));
  for (const name of ['protocol', 'client', 'tasks']) {
    const [from, to] = [join(checkout, 'packages', name), join(project, 'node_modules/@lanemq', name)];
    for (const path of ['package.json', 'dist/bundle']) await cp(join(from, path), join(to, path), { recursive: true });
    await build({
      absWorkingDir: to,
      entryPoints: ['dist/bundle/*.js'],
      outdir: 'dist/commonjs',
      format: 'cjs',
      define: { 'import.meta.url': '__filename' },
    });
    await writeFile(join(to, 'dist/commonjs/package.json'), '{"type":"commonjs"}');
  }
  for (const path of ['package.json', 'tasks']) {
    await cp(join(checkout, 'packages/broker', path), join(project, 'node_modules/lanemq', path), { recursive: true });
  }
  for (const [path, text] of Object.entries({ 'package.json': '{}', ...files })) {
    await mkdir(dirname(join(project, path)), { recursive: true });
    await writeFile(join(project, path), text);
  }
  return project;
}
