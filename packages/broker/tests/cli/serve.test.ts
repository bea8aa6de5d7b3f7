import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { startBroker } from '../../src/app/mod.ts';
import { type StartBroker, serve } from '../../src/cli/serve.ts';

it('--log-format json covers start-up, logs and fatal errors', async (context) => {
  const directory = await mkdtemp(join(tmpdir(), 'lanemq-log-'));
  context.after(() => rm(directory, { recursive: true }));
  // An earlier file of this process may have left a listener that exits.
  process.removeAllListeners('SIGTERM');
  const lines: string[] = [];
  const err = (text: string) => lines.push(...text.split('\n'));
  const out = (text: string): void => {
    err(text);
    process.emit('SIGTERM', 'SIGTERM');
  };
  const terminal = { out, err, columns: null, ask: null, lines: null };
  const args = ['--log-format', 'json', '--port', '0', '--data', directory];
  assert.equal(await serve(args, {}, terminal, '1', startBroker), 0);
  assert.equal(await serve(args, {}, terminal, '1', () => Promise.reject(new Error('two\n"lines"'))), 1);
  const entries = lines.map((line) => JSON.parse(line) as { time: string; level: string; message: string });
  for (const { time } of entries) assert.equal(new Date(time).toISOString(), time);
  const text = entries.map(({ level, message }) => `${level} ${message}`).join('\n');
  assert.match(text, /info lanemq 1 listening on .*info stopped.*error lanemq serve: .*two\n"lines"/s);
});

it('escapes control characters in every log line, and keeps the frames of a stack trace', async () => {
  const text = 'queue a\u001b[2J\u009b\r\n2027-01-01T00:00:00.000Z error forged\n    at frame';
  const start: StartBroker = (_config, log) => {
    log({ level: 'warn', text });
    return Promise.reject(new Error(text));
  };
  for (const format of ['text', 'json']) {
    const lines: string[] = [];
    const err = (line: string) => lines.push(line);
    await serve(['--log-format', format], {}, { out: err, err, columns: null, ask: null, lines: null }, '1', start);
    assert.equal(lines.filter((line) => line.includes('forged')).length, 2);
    for (const line of lines) assert.doesNotMatch(line.replaceAll('\n    at ', ''), /\p{Cc}/u);
    const warning = lines.find((line) => line.includes('forged')) ?? '';
    if (format === 'json') assert.equal(JSON.parse(warning).message, text);
    else assert.match(warning, /queue a\\u001b\[2J.*forged\n {4}at frame$/);
  }
});
