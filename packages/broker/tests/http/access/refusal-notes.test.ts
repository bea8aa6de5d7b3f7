/** Who was refused access, as the audit log of a real engine tells it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type AuditEntry, type AuditPage, limits } from '@lanemq/protocol';
import { createToken, TokenIdentifier } from '../../../src/http/tokens/mod.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { openShard } from '../../runtime/open-shard.ts';
import { ask } from '../raw-client.ts';
import { type RunningServer, serve } from '../silent-engine.ts';
import { checks } from '../tokens/provider-tokens.ts';

describe('the audit log', () => {
  let folder: string;
  let shard: Shard;
  let server: RunningServer;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-refusals-'));
    shard = await openShard(folder);
    server = await serve(shard, {});
  });
  after(async () => {
    await server.close();
    await shard.stop();
    await rm(folder, { recursive: true });
  });

  async function refusals(): Promise<readonly AuditEntry[]> {
    const { body } = await ask(server.port, 'GET', '/api/v1/audit?action=access.refuse&limit=1000');
    return (JSON.parse(body) as AuditPage).entries;
  }

  it('has the first refused request of a source at once, the others as a number, and never many entries', async () => {
    const identifier = await TokenIdentifier.open(folder, null, checks, assert.fail);
    const strict = await serve(shard, { identifier });
    try {
      const { token } = await createToken(folder, { role: 'read-only', tenant: null, days: 1, name: 'ann' });
      const authorization = `Bearer ${token}`;
      for (let i = 0; i < 3; i++) {
        assert.equal(
          (await ask(strict.port, 'DELETE', '/api/v1/resources/queues/a', '', { authorization })).status,
          403,
        );
        assert.equal((await ask(strict.port, 'GET', `/api/v1/messages?token=${token}`)).status, 401);
        const origin = `https://${i}.example`;
        assert.equal((await ask(strict.port, 'POST', '/api/v1/push', '{}', { origin })).status, 403);
      }
      const atOnce = await refusals();
      assert.deepEqual(
        atOnce.map(({ outcome, subject, address, method, path, effects }) => [
          outcome,
          subject ?? address,
          `${method} ${path}`,
          effects['requests'],
        ]),
        [
          ['foreign_request', '127.0.0.1', 'POST /api/v1/push', 1],
          ['auth_required', '127.0.0.1', 'GET /api/v1/messages?token=[token]', 1],
          ['forbidden', 'ann', 'DELETE /api/v1/resources/queues/a', 1],
        ],
      );
      assert.equal(atOnce[1].reason, 'Authentication required');
      for (let i = 2; i < 100; i++) await askFrom(`127.0.0.${i}`, strict.port);
    } finally {
      await strict.close();
      await identifier.close();
    }
    const all = await refusals();
    assert.equal(all.length, 3 + limits.auditRefusalSourcesMax + 3 + 1);
    const counts = all.map(({ outcome, effects }) => (outcome === 'auth_required' ? effects['requests'] : 0));
    assert.equal(
      counts.reduce((sum, count) => sum + count, 0),
      3 + 98,
    );
  });
});

/** Sends a request without a token from one of the addresses of this machine. */
async function askFrom(localAddress: string, port: number): Promise<void> {
  const socket = connect({ host: '127.0.0.1', port, localAddress });
  socket.end('GET /api/v1/messages HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
  const [answer] = await once(socket, 'data');
  assert.match(String(answer), /^HTTP\/1.1 401/);
  socket.destroy();
}
