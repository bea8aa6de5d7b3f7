/** A request reaches only data of its tenant: tenants with the same names, and every route, on a real engine. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { routes } from '../../../src/app/routes.ts';
import { idText } from '../../../src/core/mod.ts';
import type { Route } from '../../../src/http/call.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { openShard } from '../../runtime/open-shard.ts';
import { type RunningServer, serve } from '../silent-engine.ts';
import { type Ids, TenantClient } from './tenant-data.ts';
import { type Example, exampleOf } from './tenant-requests.ts';

/** Statuses of routes that refuse every request of a named tenant. */
function refusedWith({ path }: Route): number | null {
  if (/\/(quotas?|tenants|kv-timers|raft\/(hand-over|rebalance)|members\/\*|system\/ephemeral)$/.test(path)) return 403;
  return /\/edges\/(get|count)$/.test(path) ? 400 : null;
}

function isReading({ method, access }: Route): boolean {
  return method === 'GET' && access !== 'read-write';
}

describe('a tenant', () => {
  let folder: string;
  let shard: Shard;
  let server: RunningServer;
  let first: TenantClient;
  let firstIds: Ids;
  let tenants = 1;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-tenants-'));
    shard = await openShard(folder);
    server = await serve(shard, { trustsTenantHeader: true });
    first = new TenantClient(server.port, 1);
    firstIds = await first.fill();
  });
  after(async () => {
    await server.close();
    await shard.stop();
    await rm(folder, { recursive: true });
  });

  async function another(): Promise<{ readonly client: TenantClient; readonly ids: Ids }> {
    const client = new TenantClient(server.port, ++tenants);
    return { client, ids: await client.fill() };
  }

  it('sees what is his', async () => {
    const bodies = (await first.possessions()).join();
    assert.equal(bodies.split(first.word).length > 20, true);
  });

  it('gets what he asks for on every route, no trace of another tenant with the same names, and changes nothing of his', async () => {
    const before = await first.possessions();
    const reader = await another();
    for (const route of routes) {
      const { client, ids } = isReading(route) ? reader : await another();
      const { path, body } = exampleOf(route, ids);
      const { status, body: answer } = await client.call(route.method, path, body);
      const what = `${route.method} ${path}: ${status} ${answer}`;
      const isDeletion = route.method === 'DELETE' && path === '/api/v1/resources/tenant';
      const refused = isDeletion ? 403 : refusedWith(route);
      if (refused === null)
        assert.ok(status === 200 || status === 201 || (status === 204 && route.method !== 'GET'), what);
      else assert.equal(status, refused, what);
      assert.doesNotMatch(answer, /"(success|updated|found|deleted)":false/, what);
      assert.ok(!answer.includes(first.word), what);
    }
    assert.deepEqual(await first.possessions(), before);
  });

  it('gets the same answer for ids of another tenant as for ids that never existed', async () => {
    const before = await first.possessions();
    const { identity } = shard;
    const madeUp = (id: string, index: number): string =>
      idText(identity, shard.nowUs() - 7, 900_000 + id.length, Number.parseInt(id.slice(-5), 16) + index);
    const nobodys: Ids = {
      pid: '987654',
      laterPid: '987655',
      message: madeUp(firstIds.message, 0),
      dueMessage: madeUp(firstIds.dueMessage, 1),
      lease: madeUp(firstIds.lease, 0),
      deadLetter: madeUp(firstIds.deadLetter, 0),
      redrive: madeUp(firstIds.redrive, 0),
      audit: madeUp(firstIds.audit, 0),
      ephemeral: 'e:0:1',
      stream: madeUp(firstIds.stream, 0),
    };
    const { client, ids: own } = await another();
    const ask = async (route: Route, ids: Ids, { path, body }: Example): Promise<string> => {
      const { status, body: answer } = await client.call(route.method, path, body);
      const idsInIt = new RegExp(`(?<![\\w-])(${Object.values(ids).join('|')})(?![\\w-])`, 'g');
      const withoutIds = answer.replace(idsInIt, '<id>');
      return `${status} ${withoutIds.replace(/"transactionId":"[\da-f-]{36}"/g, '')}`;
    };
    let asked = 0;
    for (const route of routes) {
      const foreign = exampleOf(route, firstIds);
      const namesIds = JSON.stringify(foreign) !== JSON.stringify(exampleOf(route, own));
      if (!namesIds || route.path === '/api/v1/audit') continue;
      asked++;
      const missing = await ask(route, nobodys, exampleOf(route, nobodys));
      assert.equal(await ask(route, firstIds, foreign), missing, `${route.method} ${foreign.path}`);
    }
    assert.ok(asked > 15, `${asked} routes name ids`);
    for (const [i, now] of (await first.possessions()).entries()) assert.equal(now, before[i]);
  });

  it('that does not exist is not created by reading, and finds nothing', async () => {
    const stranger = new TenantClient(server.port, 999);
    for (const route of routes) {
      if (route.access !== 'read-only') continue;
      const { path, body } = exampleOf(route, firstIds);
      const { body: answer } = await stranger.call(route.method, path, body);
      assert.ok(!answer.includes('secret-'), `${route.method} ${path}: ${answer}`);
    }
    assert.equal(shard.tenants.callerOf('7e7a2700-0000-4000-8000-000000000999'), undefined);
  });
});
