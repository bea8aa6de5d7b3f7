import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';

it('generated pages match the code', () => {
  const script = fileURLToPath(new URL('../../../../../../scripts/generate-docs.mjs', import.meta.url));
  const { status, stderr } = spawnSync(process.execPath, [script, '--check'], { encoding: 'utf8' });
  // The compiler's API closes its server's input and signals it at once. If the signal arrives first, the server prints this.
  assert.equal(stderr.replaceAll('context canceled\n', ''), '');
  assert.equal(status, 0);
});
