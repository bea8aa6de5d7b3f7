/** Releases, built from the git history once for all test files and checkouts of a user. */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { checkout, run } from './sandbox.ts';

/** Release 0.10. */
export const latestRelease = '113214ea';
/** Shows that an older member is refused, and leaves the kinds of its queues open. */
export const release09 = '9517bc47';
/** Stores what later releases refuse. */
export const release08 = '1781b5f4';
export const builtReleases = [latestRelease, release09, release08];

const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'lanemq-releases');

export const mainOf = (root: string): string => join(root, 'packages/broker/dist/bundle/main.js');

/** Resolves with the root of the built release, which tests must not change. */
export async function buildRelease(commit: string): Promise<string> {
  const root = join(cache, commit);
  if (existsSync(root)) return root;
  await mkdir(cache, { recursive: true });
  const draft = await mkdtemp(`${root}-`);
  try {
    await run(checkout, ['git', 'archive', '-o', join(draft, 'source.tar'), commit]);
    await run(draft, ['tar', '-xf', 'source.tar']);
    await run(draft, ['npm', 'ci', '--ignore-scripts', '--include=dev']);
    await run(draft, [join(draft, 'node_modules/.bin/tsc'), '-b', '--noCheck', 'packages/broker/src/cli']);
    await run(draft, [process.execPath, 'scripts/bundle.mjs']);
    await rename(draft, root);
  } catch (error) {
    await rm(draft, { recursive: true, force: true });
    // Another test file may have finished first.
    if (!existsSync(root)) throw error;
  }
  return root;
}
