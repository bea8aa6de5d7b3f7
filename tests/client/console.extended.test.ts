/**
 * Warnings and hints that the client prints to the console without being asked. Each program is written as by somebody who
 * has only read the README.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, mock, test } from 'node:test';
import { format } from 'node:util';
import { LaneClient, Queen } from '@lanemq/client';
import { BrokerProcess, repositoryRoot } from '../support/broker-process.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';
import { VirtualTime } from './virtual-time.ts';

let broker: BrokerProcess;
let client: LaneClient;

before(async () => {
  broker = await BrokerProcess.pooled();
  client = new LaneClient(broker.url);
});

after(async () => {
  await client.close();
  await broker.dispose();
});

/** Runs a program and resolves with its console output. `client` is defined, and closed at the end. */
async function heard(program: string, url: string | readonly string[] = broker.url): Promise<string[]> {
  const lines: string[] = [];
  for (const level of ['warn', 'error'] as const)
    mock.method(console, level, (...parts: unknown[]) => lines.push(format(...parts)));
  try {
    using time = program.includes(virtualTime) ? new VirtualTime() : null;
    await using client = new LaneClient(url);
    const scope = { LaneClient, Queen, url, client, time, mock };
    await new Function(...Object.keys(scope), `return (async () => { ${program} })()`)(...Object.values(scope));
  } finally {
    mock.reset();
  }
  return lines;
}

/** Like `heard`, in a process of its own. Resolves with the lines of its standard error. */
async function heardFromProcess(program: string, url = broker.url): Promise<string[]> {
  const text = `
    import { LaneClient, Queen } from '@lanemq/client';
    const url = ${JSON.stringify(url)};
    const client = new LaneClient(url);
    ${program}
    await client.close();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', text], {
    cwd: repositoryRoot,
    stdio: ['ignore', 'inherit', 'pipe'],
  });
  let said = '';
  child.stderr.on('data', (chunk: Buffer) => {
    said += chunk.toString();
  });
  await new Promise((resolve) => child.once('close', resolve));
  return said.split('\n').filter((line) => line !== '');
}

/** Stops the SDK's clock in a program, until `time` advances it. */
const virtualTime = `'use virtual time';`;

/** A port of this machine on which nobody listens. */
async function closedPort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

function assertLines(lines: readonly string[], expected: readonly RegExp[]): void {
  assert.equal(lines.length, expected.length, lines.join('\n'));
  for (const [index, pattern] of expected.entries()) assert.match(lines[index], pattern);
}

test('a handler that throws, and the dead letter in the end', async () => {
  await client.queue('said-orders').configure({ retryLimit: 1, retryDelay: 0 });
  await client.queue('said-orders').partition('customer-42').push({ order: 9137 });
  const program = (more: string) => `
    const consumer = client.queue('said-orders').group('billing').subscriptionMode('all').limit(2).each();
    await consumer.consume(() => { throw new Error('card declined'); }${more});`;
  assertLines(await heardFromProcess(program('')), [
    /^lanemq: the handler of group billing of said-orders threw on customer-42 #0, attempt 1: card declined\. The message will be retried, and its lane waits for it$/,
    /^lanemq: the handler of group billing of said-orders threw on customer-42 #0, attempt 2: card declined\. The message has no retries left and is a dead letter now; its lane continues\. See client\.queue\('said-orders'\)\.dlq\('billing'\)\.get\(\)$/,
  ]);
});

test('a handler that throws after a freeze, when another worker has finished its message', async () => {
  const queue = client.queue('said-frozen');
  await queue.partition('customer-42').push({ order: 9137 });
  const program = `
    ${virtualTime}
    const queue = client.queue('said-frozen').group('g').subscriptionMode('all');
    await queue.leaseSeconds(1).limit(1).each().consume(async () => {
      await client.ack(await queue.pop());
      time.elapsedMs += 4000;
      throw new Error('too late');
    });`;
  const text = (await heard(program)).join('\n');
  assert.match(text, /too late\. Its lease had expired: another worker may have the message, or have finished it$/m);
  assert.doesNotMatch(text, /redelivered when/);
});

test('a queue that does not exist', async () => {
  const consume = (builder: string) => `await client.${builder}.group('late').idleMillis(200).consume(() => {});`;
  assertLines(await heard(consume(`queue('said-baklog')`)), [
    /: queue said-baklog did not exist, and has had no message yet\. Is the name spelled right\?$/,
  ]);
  assertLines(await heard(consume(`queue().namespace('said-pots')`)), [
    /: a queue labelled said-pots\.\* did not exist/,
  ]);
});

test('a handler that runs for very long, after a minute, two and four', async () => {
  await client.queue('said-long').partition('customer-42').push(1);
  const program = `
    ${virtualTime}
    await client.queue('said-long').leaseSeconds(3600).limit(1).each().consume(() => time.during(time.sleep(300_000), 60_000));`;
  const line =
    /^lanemq: the handler of the consumer of said-long has worked on customer-42 #0 for (\d+) s, and the next messages wait/;
  const lines = await heard(program);
  assertLines(lines, [line, line, line]);
  const seconds = lines.map((said) => Number(line.exec(said)?.[1]));
  assert.deepEqual(seconds, [60, 120, 240]);
});

test('a push that no broker answers is sent again for half a minute, says so, and then throws', async () => {
  const program = (name: string) => `
    ${virtualTime}
    await time.during(new ${name}(url).queue('q').push(1)
      .catch((error) => console.error(error.code, time.paths.length, time.elapsedMs)));`;
  const url = `http://127.0.0.1:${await closedPort()}`;
  const [repeated, patient] = await heard(program('LaneClient'), url);
  assert.match(repeated, /^lanemq: POST \/api\/v1\/push is retried for half a minute before it fails: .*ECONNREFUSED/);
  const [, tries, millis] = /^network (\d+) (.*)$/.exec(patient) ?? [];
  assert.ok(Number(tries) >= 3 && Number(millis) > 24_000, patient);
  // Programs written for queen-mq have three attempts.
  const [few] = await heard(program('Queen'), url);
  assert.match(few, /^network 3 /);
});

test('an ack that comes after the end of its lease', async () => {
  await client.queue('said-late').push(1);
  const program = `
    const messages = await client.queue('said-late').leaseSeconds(1).pop();
    await new Promise((resolve) => setTimeout(resolve, 1500));
    await client.ack(messages);`;
  assertLines(await heard(program), [
    /^lanemq: the ack 'completed' of message \S+ of group __QUEUE_MODE__ was refused: invalid or expired lease\. A lease ends .*'dlq'.*deletion.*client\.renew/,
  ]);
});

test('push options that do not exist are refused', async () => {
  const refused = (push: string) =>
    `await client.queue('said-push').${push}.catch((error) => console.error(error.code, error.message));`;
  const refusals = [
    [`push(1, { delayMS: 5 })`, /^bad_argument push\(\) has no option delayMS: did you mean delayMs\?$/],
    [
      `push(1, { transactionID: 'a' })`,
      /^bad_argument push\(\) has no option transactionID: did you mean transactionId\?$/,
    ],
    [
      `pushMany([{ value: 1, traceid: 'a' }])`,
      /^bad_argument pushMany\(\) has no option traceid: did you mean traceId\?$/,
    ],
    [
      `pushMany([{ partition: 'a' }])`,
      /^bad_argument an entry of pushMany has what is pushed as its value: pushMany\(\[\{ value: event \}\]\)$/,
    ],
    [`pushMany({ order: 9137 })`, /^bad_argument pushMany\(\): entries must be an array, got an object$/],
    [`push(1, { partition: undefined })`, /^bad_argument the partition of a push must be a string, got undefined$/],
    [`push(1, { transactionId: 1.5 })`, /^bad_argument push\(\): options.transactionId must be a string, got 1.5$/],
    [`each().consume()`, /^bad_argument consume\(\): handler must be a function, got undefined$/],
  ] as const;
  assertLines(
    await heard(refusals.map(([push]) => refused(push)).join('\n')),
    refusals.map(([, pattern]) => pattern),
  );
});

test('a partition or a group without a name is refused where it is named', async () => {
  const refused = (call: string) =>
    `try { client.queue('said-names').${call}; } catch (error) { console.error(error.code, error.message); }`;
  assertLines(await heard(['partition(undefined)', 'group(undefined)'].map(refused).join('\n')), [
    /^bad_argument the name of a partition must be a string, got undefined$/,
    /^bad_argument the name of a group must be a string, got undefined$/,
  ]);
});

test('what a handler threw is told with its causes, on the console and in the dead letter', async () => {
  const thrown = [
    [`await fetch('http://127.0.0.1:${await closedPort()}')`, /^fetch failed: connect ECONNREFUSED 127\.0\.0\.1:\d+$/],
    [
      `throw Object.assign(new AggregateError([new Error('connect ECONNREFUSED ::1:5432'), 7]), { code: 'ECONNREFUSED' })`,
      /^AggregateError ECONNREFUSED \(connect ECONNREFUSED ::1:5432; 7\)$/,
    ],
    [`throw new TypeError('')`, /^TypeError$/],
    [`throw ''`, /^an empty string was thrown$/],
    [`throw { status: 403, token: 'hidden' }`, /^\{ status: 403 \}$/],
    [`throw {}`, /^an object without a message was thrown$/],
    [`const error = new Error('a ring'); error.cause = error; throw error`, /^a ring$/],
  ] as const;
  const orders = client.queue('said-causes');
  await orders.configure({ retryLimit: 0 });
  for (const [index] of thrown.entries()) await orders.partition(`p${index}`).push(index);
  const program = `
    const handlers = [${thrown.map(([statement]) => `async () => { ${statement}; }`).join(', ')}];
    const consumer = client.queue('said-causes').group('billing').subscriptionMode('all').limit(handlers.length).each();
    await consumer.consume(({ data }) => handlers[data]());`;
  const lines = (await heard(program)).filter((line) => line.includes('threw on'));
  const { messages } = await orders.dlq('billing').get();
  assert.equal(messages.length, thrown.length);
  for (const { data, errorMessage } of messages) assert.match(errorMessage ?? '', thrown[data as number][1]);
  // Only five similar lines are shown, in the order in which the nacks were answered.
  const shown = messages.filter(({ errorMessage }) => lines.some((line) => line.includes(`: ${errorMessage}. `)));
  assert.ok(shown.length >= 5, lines.join('\n'));
});

test('addresses that are different brokers, and not the addresses of one', async () => {
  const other = await BrokerProcess.pooled();
  const program = `
    ${virtualTime}
    mock.method(AbortSignal, 'timeout', () => new AbortController().signal);
    for (let i = 0; i < 40; i++) await client.queue('said-addresses').partition('p' + i).push(i);
    await time.quiet();`;
  assertLines(await heard(program, [broker.url, other.url]), [/^lanemq: http\S+, http\S+ are different brokers/]);
  assertLines(await heard(program, [broker.url, broker.url.replace('127.0.0.1', 'localhost')]), []);
  await other.dispose();
});

test('buffered messages that are lost with the process', async () => {
  const push = `await client.queue('said-buffer').buffer().push(1);`;
  const lost = /^lanemq: 1 buffered message of said-buffer may be lost/;
  assertLines(await heardFromProcess(`${push} process.exit(0);`), [lost]);
  // Buffered messages are sent when the program ends by itself or closes its client.
  assertLines(await heard(push), []);
  await client
    .queue('said-buffer')
    .limit(1)
    .consume(() => {});
});

test('a broker out of reach, once, and that it answers again', async (t) => {
  const server = await ScriptedServer.start((seen, response, number) => {
    if (number <= 4) response.destroy();
    else if (seen.path.startsWith('/api/v1/pop')) response.writeHead(204).end();
    else answer(response, 200, {});
  });
  t.after(() => server[Symbol.asyncDispose]());
  const program = `
    ${virtualTime}
    await time.during(new LaneClient({ url, retryAttempts: 1 }).queue('q').idleMillis(6000).consume(() => {}));`;
  assertLines(await heard(program, server.url), [
    /^lanemq: the consumer of q gets no response from the broker and keeps retrying: [^/?]*$/,
    /^lanemq: the consumer of q has reconnected$/,
  ]);
});

test('each warning that a configure answers', async (t) => {
  const warnings = ['retentionSeconds does nothing without retentionEnabled', 'another'];
  const server = await ScriptedServer.start((_seen, response) => answer(response, 200, { configured: true, warnings }));
  t.after(() => server[Symbol.asyncDispose]());
  assertLines(await heard(`await client.queue('q').configure({ retentionSeconds: 5 });`, server.url), [
    /^lanemq: the options of q were applied, but: retentionSeconds does nothing without retentionEnabled$/,
    /^lanemq: .*: another$/,
  ]);
});

test('a replay that repeats nothing', async (t) => {
  const until = '2026-01-31T00:00:00Z';
  let messages = 0;
  const server = await ScriptedServer.start((_seen, response) =>
    answer(response, 200, { success: true, until, messages: messages++ }),
  );
  t.after(() => server[Symbol.asyncDispose]());
  const seek = `await client.queue('q').group('billing').seek({ toBeginning: true, until: '${until}' });`;
  assertLines(await heard(seek + seek, server.url), [
    /^lanemq: the replay of group billing on queue q repeats nothing: .* Both times are those of the push, not of the handling$/,
  ]);
});

test('what of a request did nothing, once', async (t) => {
  const warning = { 'lanemq-warning': 'the parameter from does nothing here' };
  const page = { messages: [], total: 0 };
  const server = await ScriptedServer.start((_seen, response) => answer(response, 200, page, warning));
  t.after(() => server[Symbol.asyncDispose]());
  const program = `for (let i = 0; i < 3; i++) await client.queue('q').dlq().from('2026-01-31T12:00:00Z').get();`;
  assertLines(await heard(program, server.url), [
    /^lanemq: broker warning for GET \/api\/v1\/dlq: the parameter from does nothing here$/,
  ]);
});

test('lines of a kind that would flood the console are counted; a logger gets all of them, and null none', async () => {
  await client.queue('said-flood').configure({ retryDelay: 0, retryLimit: 100 });
  await client.queue('said-flood').push(1);
  const consume = `.queue('said-flood').limit(20).each().consume(() => { throw new Error('no'); });`;
  const lines = await heardFromProcess(`performance.now = () => 0; await client${consume}`);
  assert.equal(lines.length, 5, lines.join('\n'));
  assert.match(lines[4], /similar messages are suppressed/);
  const logger = `{ info() {}, error() {}, warn: (entry) => console.error(entry.event, entry.error) }`;
  const logged = await heard(`await new LaneClient({ url, structuredLogs: true, logger: ${logger} })${consume}`);
  assert.deepEqual(logged, Array(20).fill('handler.threw no'));
  assertLines(await heard(`await new LaneClient({ url, logger: null })${consume}`), []);
  // Programs written for queen-mq see no hints unless they ask for them.
  assertLines(await heard(`await new Queen(url)${consume}`), []);
});
