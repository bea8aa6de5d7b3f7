/** The official Python client `queen-mq` 2.6.0, unchanged, against our broker. What it sends is in docs/reference/compatibility.md. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { BrokerProcess, repositoryRoot } from '../support/broker-process.ts';
import { pythonClient } from '../support/python-client.ts';
import { compatibilityExample, exampleOutput } from './compatibility-page.ts';

const run = promisify(execFile);
const client = await pythonClient();
const skip = 'missing' in client ? `SKIPPED, no Python client: ${client.missing}` : false;
if (skip !== false) process.stderr.write(`\n*** conformance of queen-mq 2.6.0 (Python): ${skip}\n\n`);

/** What queen-mq.py does, in its order. */
const checks = [
  'push_pop_ack',
  'payloads_of_every_kind',
  'waiting_pop_wakes',
  'consume_each',
  'consume_concurrently_by_autopilot',
  'nack_until_dead_letter_and_retry',
  'renew',
  'commit_on_delivery',
  'conflation',
  'fetch_and_changed_since',
  'keys_and_values',
  'locks_and_semaphores',
  'lost_lock',
  'ephemeral_queues',
  'ephemeral_waits_buffers_and_refuses',
  'buffered_push',
  'admin_routes',
  'transaction',
  'transaction_with_keys',
  'timers',
  'transaction_with_timers',
  'compressed_transaction',
  'binary_push',
  'compressed_push',
  'framed_pop',
  'accounts_share_workers',
  'accounts_have_limits',
];

interface Line {
  readonly check: string;
  readonly ok: boolean;
  readonly seen: unknown;
}

describe('the Python client of queen-mq 2.6.0', { skip, timeout: 400_000 }, () => {
  let broker: BrokerProcess;
  const lines = new Map<string, Line>();

  before(async () => {
    broker = await BrokerProcess.start();
    if ('missing' in client) return;
    const script = join(repositoryRoot, 'tests/other-clients/queen-mq.py');
    const { stdout } = await run(client.python, [script, broker.url], { timeout: 400_000 });
    for (const text of stdout.trim().split('\n')) {
      if (!text.startsWith('{')) continue;
      const line = JSON.parse(text) as Line;
      lines.set(line.check, line);
    }
  });
  after(() => broker.dispose());

  for (const name of checks) {
    it(name.replaceAll('_', ' '), (context) => {
      const line = lines.get(name);
      assert.ok(line?.ok, `${name}: ${line?.seen ?? 'the script did not come to it'}`);
      if (line.seen !== null) context.diagnostic(`${name}: ${JSON.stringify(line.seen)}`);
    });
  }

  it('runs the example of the compatibility page', async () => {
    assert.ok('python' in client);
    const env = { ...process.env, LANEMQ_URL: broker.url };
    const { stdout } = await run(client.python, ['-c', compatibilityExample()], { env });
    assert.ok(stdout.startsWith(exampleOutput), stdout);
  });

  it('does everything that the script has', () => {
    assert.deepEqual([...lines.keys()], checks);
  });
});
