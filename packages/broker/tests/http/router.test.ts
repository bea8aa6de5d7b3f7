import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { routes } from '../../src/app/routes.ts';
import type { Route } from '../../src/http/call.ts';
import { withoutAuthentication } from '../../src/http/mod.ts';
import { bodyRoute, noted, route } from '../../src/http/route-row.ts';
import { ask, RawClient } from './raw-client.ts';
import { nothing, startServer } from './silent-engine.ts';

/** A path that matches the route. */
function examplePath(path: string): string {
  return path.replace('**', 'x/x').replaceAll('*', 'x');
}

function fits(pattern: string, path: string): boolean {
  const segments = path.split('/');
  const wanted = pattern.split('/');
  const isLong = pattern.endsWith('**') && segments.length > wanted.length;
  return (
    (isLong || wanted.length === segments.length) &&
    wanted.every((each, i) => each.startsWith('*') || each === segments[i])
  );
}

describe('the table of routes', () => {
  it('hides no row behind an earlier one', () => {
    routes.forEach(({ method, path: pattern }, i) => {
      const path = examplePath(pattern);
      const first = routes.findIndex((each) => each.method === method && fits(each.path, path));
      assert.equal(first, i, `${method} ${pattern}`);
    });
  });

  it('lets those who may only read change nothing, and those who may only write read nothing', () => {
    const readingPosts =
      /\/(feed|fetch|fetch\/offsets|partitions\/changed|messages\/status|consumer-groups\/positions|kv\/list|kv\/watch|edges\/get|state\/(get|partitions))$/;
    for (const { method, path, access } of routes) {
      if (access === 'read-only') assert.ok(method === 'GET' || readingPosts.test(path), `${method} ${path}`);
      if (access === 'write-only') assert.equal(method, 'POST', path);
      if (access === 'public') assert.match(path, /^\/(health|openapi\.json)$|\/liveness$/);
    }
  });
});

describe('a row', () => {
  // The build checks these: a line that compiles fails it.
  it('does not compile without an access level, nor when it may change something and says nothing about the audit log', () => {
    const handler = (): void => undefined;
    // @ts-expect-error: no access level
    const open = route('DELETE', '/x', 'tenant', handler);
    // @ts-expect-error: no access level
    const bare: Route = { method: 'GET', path: '/x', handler, takesBody: false, audit: 'reading' };
    // @ts-expect-error: an access level that does not exist
    const unknown = route('DELETE', '/x', 'everybody', 'tenant', handler);
    // @ts-expect-error: not a word about the audit log
    const silent: readonly Route[] = [bodyRoute('POST', '/x', 'admin', 'tenant', handler)];
    const complete: readonly Route[] = [
      route('GET', '/x', 'read-only', 'tenant', handler),
      noted('x.delete', route('DELETE', '/x', 'admin', 'tenant', handler)),
    ];
    assert.deepEqual([open, bare, unknown, ...silent, ...complete].length, 6);
  });

  it('that needs an admin and is no GET is noted in the audit log, unless it changes nothing', () => {
    const unnoted = routes.filter(
      ({ method, access, audit }) =>
        method !== 'GET' && access === 'admin' && (audit === 'traffic' || audit === 'reading'),
    );
    // Statistics are always fresh, and there is no maintenance mode to switch on.
    assert.deepEqual(
      unnoted.map(({ path }) => path),
      ['/api/v1/stats/refresh', '/api/v1/system/maintenance', '/api/v1/system/maintenance/pop'],
    );
  });
});

describe('a request', () => {
  const others = [
    ['GET', '/api/v1/nope'],
    ['GET', '/queue/nope'],
    ['GET', '/graph/nope'],
    ['GET', '/'],
    ['GET', '/a/page'],
    ['PATCH', '/api/v1/push'],
    ['GET', '/api/v1/resources/queues/%zz'],
  ] as const;

  it('reaches no handler before it is known who makes it, but for that of a public route', async () => {
    let asked = 0;
    const identify = () => {
      asked++;
      throw new Error('nobody is known here');
    };
    const server = await startServer({ identifier: { ...withoutAuthentication, identify } });
    try {
      const closed = routes.filter(({ access }) => access !== 'public');
      const requests = closed.map(({ method, path }) => [method, examplePath(path)] as const);
      for (const [method, target] of [...requests, ['GET', 'http://elsewhere/api/v1/pop'], ['POST', '/api/v1/push?']]) {
        const client = await RawClient.open(server.port);
        client.write(`${method} ${target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}`);
        assert.equal(await client.answer(), undefined, `${method} ${target}`);
      }
      assert.equal(asked, closed.length + 2);
      assert.deepEqual(server.engine.arrived, []);
    } finally {
      await server.close();
    }
  });

  it('is refused without a question when it has no route', async () => {
    const server = await startServer();
    try {
      for (const [method, target] of others) {
        const { status } = await ask(server.port, method, target);
        assert.ok([400, 404, 405].includes(status), `${method} ${target}: ${status}`);
      }
      assert.deepEqual(server.engine.arrived, []);
    } finally {
      await server.close();
    }
  });

  it('finds the same route with a query, without one and as a whole URL', async () => {
    const server = await startServer();
    try {
      for (const target of ['/api/v1/push', '/api/v1/push?', 'http://elsewhere/api/v1/push']) {
        assert.deepEqual((await ask(server.port, 'POST', target, '{"items":[]}')).status, 201, target);
      }
      const popped = ask(server.port, 'GET', 'http://elsewhere/api/v1/pop/queue/q?batch=3');
      const { request, reply } = await server.engine.next('pop');
      assert.deepEqual([request.target, request.batch], [{ kind: 'queue', queue: 'q' }, 3]);
      reply.encode(nothing);
      reply.send(null);
      assert.equal((await popped).status, 204);
      const { requests } = JSON.parse((await ask(server.port, 'GET', '/metrics')).body);
      assert.deepEqual([requests.push, requests.pop, requests.ack, requests.other], [3, 1, 0, 1]);
    } finally {
      await server.close();
    }
  });
});
