#!/usr/bin/env node
// Stands here before the build does, so that an install can link the command.
import { existsSync, readFileSync } from 'node:fs';

const main = new URL('../dist/bundle/main.js', import.meta.url);
const { engines } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
const required = engines.node.replace('>=', '');
// An older Node may fail to load the bundle, which therefore cannot be relied on to say this.
if (process.versions.node.localeCompare(required, 'en', { numeric: true }) < 0) {
  process.stderr.write(
    `lanemq: LaneMQ needs Node ${required} or newer, and this is ${process.versions.node}: upgrade Node\n`,
  );
  process.exitCode = 1;
} else if (existsSync(main)) {
  await import(main.href);
} else {
  process.stderr.write('lanemq: this checkout is not built yet: run `npm run build` first\n');
  process.exitCode = 1;
}
