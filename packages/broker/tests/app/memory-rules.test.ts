/** A route is behind the memory gate unless it is declared not to be. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { behindMemoryGate, ungatedRoutes } from '../../src/app/memory-rules.ts';
import { routes } from '../../src/app/routes.ts';
import type { Call } from '../../src/http/call.ts';
import { exchangeOf } from '../../src/http/exchange/exchange.ts';
import { route, traffic } from '../../src/http/route-row.ts';
import { RouteTable } from '../../src/http/route-table.ts';
import { ask } from '../http/raw-client.ts';
import { startServer } from '../http/silent-engine.ts';

it('each exemption names a route', () => {
  const names = routes.map(({ method, path }) => `${method} ${path}`);
  const unknown = Object.values(ungatedRoutes).flatMap((list) => list.filter((name) => !names.includes(name)));
  assert.deepEqual(unknown, []);
});

it('a new route that asks no gate is refused once memory is used up, and its DELETE is not', async (t) => {
  const handler = (call: Call): void => exchangeOf(call).answerValue(200, {});
  const added = (['POST', 'DELETE'] as const).map((method) =>
    behindMemoryGate(traffic(route(method, '/api/v1/widgets', 'read-write', 'tenant', handler))),
  );
  const server = await startServer({ routes: new RouteTable([...routes, ...added]) });
  t.after(() => server.close());
  const statusOf = async (method: string, path = '/api/v1/widgets') => (await ask(server.port, method, path)).status;
  assert.equal(await statusOf('POST'), 200);
  server.engine.memoryRefusal = { ok: false, code: 'memory_pressure', message: 'memory pressure' };
  assert.deepEqual([await statusOf('POST'), await statusOf('DELETE')], [503, 200]);
  assert.equal((await ask(server.port, 'POST', '/api/v1/traces', '{}')).status, 503);
});
