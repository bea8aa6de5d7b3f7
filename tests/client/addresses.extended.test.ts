/** A client with several addresses: which one it uses, how it reacts to failures, and what it sends only once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaneClient, type LaneClientOptions, Queen } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';
import { answer, type Script, ScriptedServer } from '../support/scripted-server.ts';
import { VirtualTime } from './virtual-time.ts';

const stored: Script = (seen, response) => {
  if (seen.path.startsWith('/api/v1/pop')) {
    response.writeHead(204).end();
    return;
  }
  const items = (seen.body as { items?: unknown[] } | undefined)?.items ?? [];
  answer(
    response,
    201,
    items.map((_, index) => ({ index, status: 'queued', offset: index })),
  );
};

async function withServers(
  scripts: readonly Script[],
  options: LaneClientOptions,
  body: (client: LaneClient, servers: readonly ScriptedServer[]) => Promise<void>,
): Promise<void> {
  const servers = await Promise.all(scripts.map((script) => ScriptedServer.start(script)));
  const urls = servers.map(({ url }) => url);
  const client = new LaneClient({ urls, retryDelayMillis: 1, ...options });
  try {
    await body(client, servers);
  } finally {
    await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
  }
}

/** Requests that are not about health. */
const counts = (servers: readonly ScriptedServer[]) =>
  servers.map(({ seen }) => seen.filter(({ path }) => path !== '/health').length);

test('requests about one queue, partition and group go to one address, others spread', async () => {
  await withServers([stored, stored, stored], {}, async (client, servers) => {
    for (let i = 0; i < 5; i++) await client.queue('q').partition('p').group('g').wait(false).pop();
    assert.equal(counts(servers).filter((count) => count > 0).length, 1);
    for (let i = 0; i < 100; i++) await client.queue('q').partition(`p${i}`).push(1);
    assert.ok(
      counts(servers).every((count) => count >= 5),
      String(counts(servers)),
    );
  });
});

test('in turn, and one address for all', async () => {
  await withServers([stored, stored], { loadBalancingStrategy: 'round-robin' }, async (client, servers) => {
    for (let i = 0; i < 6; i++) await client.queue('q').push(1);
    assert.deepEqual(counts(servers), [3, 3]);
  });
  await withServers([stored, stored], { loadBalancingStrategy: 'session' }, async (client, servers) => {
    for (let i = 0; i < 6; i++) await client.queue(`q${i}`).push(1);
    assert.deepEqual(counts(servers).sort(), [0, 6]);
  });
});

test('a text with commas holds several addresses, as a variable does', async () => {
  await withServers([stored, stored], {}, async (_client, servers) => {
    const client = new LaneClient({
      url: ` ${servers.map(({ url }) => `${url}/`).join(', ')},`,
      loadBalancingStrategy: 'round-robin',
    });
    for (let i = 0; i < 4; i++) await client.queue('q').push(1);
    assert.deepEqual(counts(servers), [2, 2]);
  });
  for (const url of ['http://a.example,b.example', 'http://a example', ' , ']) {
    assert.throws(() => new LaneClient(url), { code: 'bad_argument', message: /^url / }, url);
  }
});

test('an address that fails is left alone, and asked again once it says that it is healthy', async () => {
  let isDown = true;
  const failing: Script = (seen, response, number) => {
    if (isDown) answer(response, 503, { error: 'not now', code: 'retry' });
    else if (seen.path === '/health') answer(response, 200, { status: 'healthy' });
    else stored(seen, response, number);
  };
  const options = { loadBalancingStrategy: 'round-robin', healthRetryAfterMillis: 20 } as const;
  await withServers([failing, stored], options, async (client, servers) => {
    for (let i = 0; i < 4; i++) await client.queue('q').push(1);
    assert.equal(counts(servers)[1], 4);
    assert.equal(counts(servers)[0], 1);
    isDown = false;
    while (counts(servers)[0] === 1) {
      await new Promise((resolve) => setTimeout(resolve, 25));
      await client.queue('q').push(1);
    }
    assert.ok(servers[0].seen.some(({ path }) => path === '/health'));
  });
});

test('a frozen address is not tried again while another responds', async () => {
  const frozen: Script = () => {};
  let refusals = 4;
  const electing: Script = (seen, response, number) => {
    if (seen.path === '/health') answer(response, 200, { status: 'healthy', silentMembers: 1 });
    else if (refusals-- > 0) answer(response, 503, { error: 'there is no leader', code: 'no_leader' });
    else stored(seen, response, number);
  };
  const options = { loadBalancingStrategy: 'round-robin', logger: null } as const;
  await withServers([frozen, electing], options, async (client, servers) => {
    for (let i = 0; i < 2; i++) await client.queue('q').push(1);
    const pushes = servers.map(({ seen }) => seen.filter(({ path }) => path.startsWith('/api/v1/push')).length);
    assert.deepEqual(pushes, [1, 6]);
  });
});

const cutOff: Script = (_seen, response) =>
  answer(response, 503, { error: 'this broker is cut off from the leader: nothing was done', code: 'no_leader' });

test('a call that waits for a leader is retried often enough to find one within three seconds', async () => {
  using time = new VirtualTime();
  const sentMs: number[] = [];
  const electing: Script = (seen, response, number) => {
    sentMs.push(time.elapsedMs);
    (time.elapsedMs < 20_000 ? cutOff : stored)(seen, response, number);
  };
  await using server = await ScriptedServer.start(electing);
  await using client = new LaneClient({ url: server.url, logger: null });
  await time.during(client.queue('q').push(1));
  assert.equal(Math.max(...sentMs.slice(1).map((ms, i) => ms - sentMs[i])), 2000);
});

test('an error does not say that nothing was done if an earlier response was lost', async () => {
  let pushes = 0;
  const losing: Script = (seen, response, number) => {
    if (seen.path.startsWith('/api/v1/push') && pushes++ === 0) response.destroy();
    else cutOff(seen, response, number);
  };
  await withServers([losing], { retryAttempts: 2, logger: null }, async (client) => {
    const message = /cut off from the leader: an earlier attempt may have been applied$/;
    await assert.rejects(client.queue('q').push(1), { code: 'no_leader', outcomeUnknown: true, message });
    await assert.rejects(client.queue('q').push(1), { outcomeUnknown: false, message: /nothing was done$/ });
  });
});

test('a silent address is left for a healthy one, although its cluster still hears it', async () => {
  const dropping: Script = () => {};
  const healthy: Script = (seen, response, number) => {
    if (seen.path === '/health') answer(response, 200, { status: 'healthy' });
    else stored(seen, response, number);
  };
  const options = { loadBalancingStrategy: 'round-robin', timeoutMillis: 3_600_000, logger: null } as const;
  await withServers([dropping, healthy], options, async (client, servers) => {
    for (let i = 0; i < 4; i++) await client.queue('q').push(1);
    const pushes = servers.map(({ seen }) => seen.filter(({ path }) => path.startsWith('/api/v1/push')).length);
    assert.deepEqual(pushes, [1, 4]);
  });
});

test('the log says what an address answered, or that it did not answer', async () => {
  const lost: Script = (_seen, response) => answer(response, 503, { error: 'the leader was lost', code: 'no_leader' });
  const silent: Script = (_seen, response) => response.destroy();
  const lines: unknown[] = [];
  const note = (line: unknown) => lines.push(line);
  const logger = { info: note, warn: note, error: note };
  const options = { loadBalancingStrategy: 'round-robin', retryAttempts: 1, logger } as const;
  const urls: string[] = [];
  await withServers([stored, lost, silent], options, async (client, servers) => {
    urls.push(...servers.map(({ url }) => url));
    await client.queue('q').push(1);
  });
  assert.match(String(lines[0]), new RegExp(`${urls[1]} returned status 503; .*: the leader was lost$`));
  assert.match(String(lines[1]), new RegExp(`${urls[2]} is not responding; `));
});

test('4xx and an abort move nobody to another address', async () => {
  const refusing: Script = (_seen, response) => answer(response, 403, { error: 'no', code: 'forbidden' });
  await withServers([refusing, refusing], {}, async (client, servers) => {
    await assert.rejects(client.queue('q').push(1), { code: 'forbidden' });
    assert.equal(servers[0].seen.length + servers[1].seen.length, 1);
  });
  const abort = new AbortController();
  const aborting = () => abort.abort();
  await withServers([aborting, aborting], {}, async (client, servers) => {
    await assert.rejects(client.queue('q').popResult({ signal: abort.signal }), { code: 'aborted', aborted: true });
    assert.equal(servers.flatMap(({ seen }) => seen).filter(({ path }) => !path.endsWith('/cancel')).length, 1);
  });
});

test('a broker that reports an unknown outcome gets one more attempt before the client leaves it', async () => {
  for (const [failures, expected] of [
    [1, [0, 3]],
    [2, [2, 2]],
  ] as const) {
    let left: number = failures;
    const script: Script = (seen, response, number) => {
      if (seen.path !== '/health' && left-- > 0) answer(response, 503, { error: 'lost', code: 'outcome_unknown' });
      else stored(seen, response, number);
    };
    await withServers([script, script], { loadBalancingStrategy: 'session' }, async (client, servers) => {
      for (const payload of [1, 2]) await client.queue('q').push(payload);
      assert.deepEqual(counts(servers).sort(), expected);
    });
  }
});

test('what is not safe to repeat is sent again only while it is certain that nothing was done', async () => {
  const unknown: Script = (_seen, response) => answer(response, 503, { error: 'who knows', code: 'outcome_unknown' });
  await withServers([unknown, unknown], {}, async (client, servers) => {
    await assert.rejects(client.queue('q').dlq().replay('1'), { code: 'outcome_unknown', outcomeUnknown: true });
    assert.equal(servers[0].seen.length + servers[1].seen.length, 1);
  });
  const cut: Script = (_seen, response) => response.destroy();
  await withServers([cut], { retryAttempts: 3 }, async (client, servers) => {
    await assert.rejects(client.admin.retryMessage('1', 't'), { code: 'network', outcomeUnknown: true });
    assert.equal(servers[0].seen.length, 1);
    await assert.rejects(client.queue('q').push(1), { code: 'network' });
    assert.equal(servers[0].seen.length, 4);
  });
  const later: Script = (_seen, response, number) => {
    if (number < 3) answer(response, 503, { error: 'not now', code: 'retry' });
    else answer(response, 200, { success: true, result: 'moved' });
  };
  await withServers([later], {}, async (client, servers) => {
    assert.equal((await client.queue('q').dlq().replay('1')).result, 'moved');
    assert.equal(servers[0].seen.length, 3);
  });
  const gone = await ScriptedServer.start(cut);
  await gone[Symbol.asyncDispose]();
  const nobody = new LaneClient({ url: gone.url, retryAttempts: 1 });
  await assert.rejects(nobody.queue('q').dlq().replay('1'), { code: 'network', outcomeUnknown: false });
});

// B-SDK-HTTP-6
test('a Host header of the caller goes with every request, also to the next address', async () => {
  const failing: Script = (_seen, response) => answer(response, 503, { error: 'not now', code: 'retry' });
  const options = { hostHeader: 'broker.example', bearerToken: 'secret', retryAttempts: 3 };
  await withServers([failing, failing], options, async (client, servers) => {
    await assert.rejects(client.queue('q').push(1));
    await assert.rejects(client.admin.listQueues());
    const seen = servers.flatMap((server) => server.seen);
    assert.ok(seen.length >= 4);
    for (const { headers } of seen) {
      assert.equal(headers.host, 'broker.example');
      assert.equal(headers.authorization, 'Bearer secret');
    }
  });
});

test('with one of two brokers killed, work goes on at the other', async () => {
  const brokers = [await BrokerProcess.pooled(), await BrokerProcess.pooled()];
  const client = new LaneClient({ urls: brokers.map(({ url }) => url), retryDelayMillis: 10 });
  await brokers[0].kill();
  for (let i = 0; i < 10; i++) await client.queue<number>('q').partition(`p${i}`).push(i);
  const seen: number[] = [];
  const queue = client.queue<number>('q').limit(10).each();
  await queue.consume(({ data }) => {
    seen.push(data);
  });
  assert.deepEqual(seen.sort(), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  await client.close();
  for (const broker of brokers) await broker.dispose();
});

// B-SDK-LOG-1
test('a logger gets text, or objects when it asks for them; one that lacks a method is refused', async () => {
  const entries: unknown[] = [];
  const logger = { info: () => {}, warn: (entry: unknown) => entries.push(entry), error: () => {} };
  await using server = await ScriptedServer.start((_seen, response) => response.destroy());
  const options = { url: server.url, retryAttempts: 1, logger };
  assert.deepEqual(await new Queen(options).queue('q').wait(false).pop(), []);
  assert.deepEqual(await new Queen({ ...options, structuredLogs: true }).queue('q').wait(false).pop(), []);
  assert.match(String(entries[0]), /^lanemq: a pop of q failed: no response/);
  const { event, queue, code } = entries[1] as Record<string, string>;
  assert.deepEqual([event, queue, code], ['pop.failed', 'q', 'network']);
  await assert.rejects(new LaneClient(options).queue('q').wait(false).pop(), { code: 'network' });
  assert.throws(() => new LaneClient({ ...options, logger: { warn: () => {} } as never }), { code: 'bad_argument' });
});
