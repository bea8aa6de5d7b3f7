/**
 * Calls every method of the SDK against a server that records requests. One that reaches a destructive route must either
 * send each option and builder setting, for the broker to judge, or refuse it.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it, mock } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { changingRoutes, keyOf } from '../support/declared-api.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';
import { argumentsOf, methodsOf, parametersOf, time } from '../support/sdk-methods.ts';

/** The other routes only add something, keep it alive, or end one delivery. */
const destructiveRoutes = changingRoutes.filter(
  (route) =>
    !/^POST .*\/(push|extend|heartbeat|progress|log|traces|claim|messages|edges|sync|queues|databases|tables)$/.test(
      keyOf(route),
    ),
);
/** These name one message by its ID, and take whole messages. */
const isExact = (route): boolean => /\/(ack|transaction|cycle)\b|^POST \S+\/due\//.test(keyOf(route));
/** Options, arguments and builder settings by which some call selects what it acts on. */
const selectors =
  `account after before cause consumerGroup error expect from group id key limit max name namespace node offset
  partition partitionId queue status task tenant timestamp to transactionId until where`.split(/\s+/);

/** They run until they are stopped, or end the client. Their requests are those of pop and ack. */
const endless = /^(consume|messages|follow|watch|run|close|constructor|(en|dis)ableGracefulShutdown)$/;
/** They create or write, and remove nothing. */
const creating = /^(create|ensure|readFrom|schedule|put|putIfAbsent|once|incr|acquire|renew|get\w*|list|count\w+)$/;

const handles = {
  client: (client) => client,
  admin: (client) => client.admin,
  kv: (client) => client.kv,
  locks: (client) => client.locks,
  ephemeral: (client) => client.ephemeral,
  timers: (client) => client.timers ?? client.timer('q').key('k'),
  queue: (client) => client.queue('q'),
  partition: (client) => client.queue('q').partition('p'),
  group: (client) => client.queue('q').group('g'),
  dlq: (client) => client.queue('q').dlq(),
  account: (client) => client.queue('q').account('a'),
  v1: (client) => client.v1('n').queue('q'),
};

let server: ScriptedServer;
before(async () => {
  mock.method(console, 'warn', () => {});
  server = await ScriptedServer.start((_, response) => answer(response, 409, { error: 'recorded' }));
});
after(() => server[Symbol.asyncDispose]());

const matches = (route, { method, path }) =>
  route.method === method &&
  new RegExp(`^${route.path.replace('**', '.+').replaceAll('*', '[^/]+')}(\\?|$)`).test(path);

/** The destructive request of a call; null if it made none. */
async function requestOf(call: () => unknown) {
  server.seen.length = 0;
  await Promise.resolve()
    .then(call)
    .catch(() => {});
  for (const seen of server.seen) {
    const route = destructiveRoutes.find((each) => matches(each, seen));
    if (route === undefined || (route.method === 'GET' && !/autoAck|commitOnDelivery/.test(seen.path))) continue;
    return { route, text: `${seen.method} ${seen.path} ${JSON.stringify(seen.body)}` };
  }
  return null;
}

for (const Client of [LaneClient, Queen]) {
  describe(Client.name, () => {
    let client: LaneClient | Queen;
    const calls = [];
    before(async () => {
      client = new Client({ url: server.url, logger: null, retryAttempts: 1, handleSignals: false });
      for (const [handle, make] of Object.entries(handles)) {
        for (const method of methodsOf(make(client)).filter((name) => !endless.test(name) && !creating.test(name))) {
          const values = argumentsOf(client, make(client), method);
          const plain = await requestOf(() => make(client)[method](...values));
          const parameters = parametersOf(make(client), method);
          if (plain !== null) calls.push({ label: `${handle}.${method}`, make, method, values, parameters, plain });
        }
      }
    });
    after(() => client.close());

    /** Lists by call the cases that sent a request as wide as `wide`. */
    async function widened(casesOf: (call) => [name: string, run: () => unknown, wide?: () => unknown][]) {
      const findings: string[] = [];
      for (const call of calls) {
        const names: string[] = [];
        for (const [name, run, wide] of casesOf(call)) {
          const sent = await requestOf(run);
          if (sent !== null && sent.text === (wide ? await requestOf(wide) : call.plain)?.text) names.push(name);
        }
        if (names.length > 0) findings.push(`${call.label}: ${names.join(' ')}`);
      }
      return findings;
    }

    it('reaches the deletions of the route table', () => {
      const reached = calls.map(({ plain }) => keyOf(plain.route));
      const missed = destructiveRoutes.filter((route) => route.method === 'DELETE' && !reached.includes(keyOf(route)));
      // Queen cannot delete a partition, or a group through its builder.
      const without = /\/graph\/|\/kv\/|due\/\*\/\*$|queues\/\*\/partitions\/\*$/;
      assert.deepEqual(
        missed.map(keyOf).filter((key) => !without.test(key)),
        [],
      );
    });

    it('sends or refuses every option', async () => {
      const findings = await widened(({ make, method, values, parameters, plain }) => {
        const [, last] = parameters.at(-1) ?? [];
        const takesOptions = last?.fields !== undefined && !last.list;
        const given = takesOptions ? values.slice(0, -1) : values;
        const options = takesOptions ? values.at(-1) : {};
        const names =
          isExact(plain.route) || /^(release|commit)$/.test(method) ? ['dryRun'] : ['customer', 'dryRun', ...selectors];
        return (
          names
            .filter((name) => !(takesOptions && name in last.fields))
            // The labels of a queue are settings, which an empty value leaves unset.
            .filter((name) => method !== 'configure' || !/^(namespace|task)$/.test(name))
            .map((name, i) => [
              name,
              () => make(client)[method](...given, { ...options, [name]: name === 'dryRun' || ['x', '', null][i % 3] }),
            ])
        );
      });
      assert.deepEqual(findings, []);
    });

    it('does not take an empty or null option for a missing one', async () => {
      const findings = await widened(({ make, method, values, parameters, plain }) =>
        parameters.flatMap(([, shape], at) =>
          Object.keys((!isExact(plain.route) && shape.fields) || {})
            .filter((name) => selectors.includes(name) && !(name in values[at]))
            .flatMap((name) => ['', null].map((value) => [name, value]))
            // Null is no limit, and no dry run.
            .filter(([name, value]) => value !== null || !/^(max|dryRun)$/.test(name))
            .map(([name, value]) => [
              `${name}=${value}`,
              () => make(client)[method](...values.with(at, { ...values[at], [name]: value })),
            ]),
        ),
      );
      assert.deepEqual(findings, []);
    });

    it('takes a null max for no limit, so it does not excuse limit()', async () => {
      const letters = client.queue('q').dlq();
      assert.deepEqual(await requestOf(() => letters.redrive({ max: null })), await requestOf(() => letters.redrive()));
      await assert.rejects(letters.limit(5).redrive({ max: null }), { code: 'bad_argument' });
    });

    it('does not leave out an argument that is empty, null or undefined', async () => {
      const findings = [];
      for (const { label, make, method, values, parameters, plain } of calls) {
        for (const [at, [name, shape]] of parameters.entries()) {
          if (typeof shape !== 'string' || !selectors.includes(name)) continue;
          for (const value of ['', null, undefined]) {
            const sent = await requestOf(() => make(client)[method](...values.with(at, value)));
            const isSent = sent?.route === plain.route && /""|\/Default\//.test(sent.text);
            if (sent !== null && !isSent) findings.push(`${label}: ${name}=${value}`);
          }
        }
      }
      assert.deepEqual(findings, []);
    });

    it('sends or refuses every selecting setting of a builder, also an empty one', async () => {
      const valid = { where: 'data.n = 1', limit: 1, offset: 1, from: time, to: time };
      const findings = await widened(({ label, make, method, values }) => {
        const [handle] = label.split('.');
        const chains = { dlq: (queue) => queue.dlq(), account: (queue) => queue.account('a') };
        const settingsOf = (builder) =>
          methodsOf(builder)
            .filter((name) => selectors.includes(name) && !/^(status|account|key)$/.test(name) && name !== handle)
            // Labels select queues only where none is named. They and limit() belong to pops.
            .filter((name) => builder.dlq === undefined || !/^(namespace|task|limit)$/.test(name));
        const cases = (builder, finish) =>
          settingsOf(builder).flatMap((name) =>
            [valid[name] ?? 'x', '', null, undefined].map((value) => [
              `${name}(${JSON.stringify(value)})`,
              () => finish(builder[name](value))[method](...values),
            ]),
          );
        // An ID from a filtered page is replayed through the same builder.
        if (method === 'replay') return [['group()', () => client.queue('q').group('').dlq().replay('id')]];
        // It names one message and loses nothing, so it only warns.
        if (method === 'moveDue') return [];
        // `queen-mq` configures a queue through any builder.
        if (Client === Queen && method === 'configure' && handle !== 'account') return [];
        if (!/^(queue|partition|group|dlq|account|timers)$/.test(handle)) return [];
        if (handle === 'timers' && Client === LaneClient) {
          return settingsOf(client.queue('q')).map((name) => [
            `${name}()`,
            () => client.timers[method](client.queue('q')[name](valid[name] ?? 'x'), ...values.slice(1)),
          ]);
        }
        return [
          ...cases(make(client), (same) => same),
          ...(chains[handle] ? cases(client.queue('q'), chains[handle]) : []),
        ];
      });
      assert.deepEqual(findings, []);
    });
  });
}
