import assert from 'node:assert/strict';
import { test } from 'node:test';

const { correctedJob } = await import(
  new URL('../../../packages/client/dist/admin/corrected-job.js', import.meta.url).href
);

test('corrected arguments keep their types, and no hint undoes a correction', () => {
  const date = '2027-01-05T00:00:00.000Z';
  const payload = {
    task: 't',
    args: { from: date, to: date, note: null, patch: { name: '', age: 0 } },
    js: [
      [['from'], 'Date'],
      [['to'], 'Date'],
      [['note'], 'undefined'],
    ],
    unset: { '/patch': ['name', 'age'] },
  };
  const args = { from: '2028-01-01T00:00:00.000Z', to: null, note: 'hi', patch: { name: 'Kim', age: 0 } };
  const headers = { own: 'a', traceparent: 'b', 'lanemq-retries': '1', 'lanemq-unique': 'k', 'lanemq-parent': 'p' };
  const job = correctedJob(payload, headers, JSON.stringify(args));
  assert.deepEqual(JSON.parse(job.payloadText), {
    task: 't',
    args,
    js: [[['from'], 'Date']],
    unset: { '/patch': ['age'] },
  });
  assert.deepEqual(job.headers, { own: 'a', 'lanemq-retries': '1', 'lanemq-corrected': 'k', 'lanemq-task-queue': '1' });
  assert.throws(() => correctedJob(payload, {}, '{},"task":"other"'), /not JSON/);
});
