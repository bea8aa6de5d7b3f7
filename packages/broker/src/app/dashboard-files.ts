/** Reads the files of the dashboard, which the build puts beside the compiled sources. */
import { readdir, readFile } from 'node:fs/promises';
import type { PageFile } from '../http/mod.ts';
import { packageFile } from '../platform/config/package-file.ts';

const folder = packageFile('dist/dashboard/');

/** Empty when the dashboard was not built. */
export async function readDashboard(): Promise<PageFile[]> {
  const names = new Set(await readdir(folder).catch(() => []));
  const read = async (name: string): Promise<Uint8Array | null> =>
    names.has(name) ? await readFile(new URL(name, folder)) : null;
  const files: PageFile[] = [];
  for (const name of names) {
    if (/\.(br|gz)$/.test(name)) continue;
    const bytes = await readFile(new URL(name, folder));
    files.push({ name, bytes, brotli: await read(`${name}.br`), gzip: await read(`${name}.gz`) });
  }
  return files;
}
