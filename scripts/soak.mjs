/** Runs the named parts of the soak, or all of them, one after the other. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { soakParts } from './test-suites.mjs';

const runner = fileURLToPath(new URL('test.mjs', import.meta.url));
const named = process.argv.slice(2);
for (const part of named.length > 0 ? named : Object.keys(soakParts)) {
  const startedAtMs = performance.now();
  const { status } = spawnSync(process.execPath, [runner, '--soak', part], { stdio: 'inherit' });
  const minutes = ((performance.now() - startedAtMs) / 60_000).toFixed(1);
  process.stdout.write(`soak ${part}: ${status === 0 ? 'passed' : 'FAILED'} in ${minutes} minutes\n\n`);
  if (status !== 0) process.exitCode = 1;
}
