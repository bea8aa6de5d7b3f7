import { readFileSync } from 'node:fs';
import { packageFile } from './package-file.ts';

const manifest = JSON.parse(readFileSync(packageFile('package.json'), 'utf8')) as {
  readonly version: string;
  readonly engines: { readonly node: string };
};

export const version: string = manifest.version;

/** npm only warns of `engines`. On an older Node the broker would run, and store wrong bytes for a compressed push. */
export function requireNode(running: string = process.versions.node): void {
  const required = manifest.engines.node.replace('>=', '');
  if (running.localeCompare(required, 'en', { numeric: true }) >= 0) return;
  const message = `LaneMQ needs Node ${required} or newer, and this is ${running}: upgrade Node`;
  throw Object.assign(new Error(message), { code: 'ERR_NODE_VERSION' });
}
