/** Runs the manual's programs and curl sessions against a real broker. */
import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { runInNewContext } from 'node:vm';
import { RetryLater } from '@lanemq/tasks';
import { BrokerProcess, brokerMain, repositoryRoot } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { codeBlocks } from '../support/connector-command.ts';
import { assertPrints, shownOutputs } from '../support/manual/example-outputs.ts';

const exec = promisify(execFile);
const hangGuardMs = 180_000;
const needsCurl = { skip: spawnSync('curl', ['--version']).status === 0 ? false : 'curl is not installed' };

const outputs = shownOutputs(repositoryRoot);
/** Examples with their own test: below, beside this file, or in support/install/checks.ts. */
const testedSeparately = [
  'quickstart-shop',
  'quickstart-billing',
  'rate-limiting',
  'scheduler',
  'webhook-streams',
  'webhooks',
  'live-page',
  'testing-your-application',
];

describe('the examples', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.start();
  });
  after(() => broker.dispose());

  const program = (name: string) => join(repositoryRoot, `dist/examples/${name}.js`);
  const options = () => ({
    env: { ...process.env, LANEMQ_URL: broker.url },
    timeout: hangGuardMs,
    killSignal: 'SIGKILL' as const,
  });

  async function run(name: string, ...args: string[]): Promise<string> {
    return (await exec(process.execPath, [program(name), ...args], options())).stdout;
  }

  function startWorker(t: TestContext, name: string, ...args: string[]) {
    const child = spawn(process.execPath, [program(name), ...args], {
      ...options(),
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let errors = '';
    child.stderr.on('data', (chunk) => {
      errors += chunk;
    });
    const closed = once(child, 'close');
    t.after(() => child.kill('SIGKILL'));
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
    });
    return {
      errors: () => errors,
      lines: () => output.split('\n').slice(0, -1),
      async stop() {
        child.kill('SIGTERM');
        const [, signal] = await closed;
        assert.notEqual(signal, 'SIGKILL', `${name} ignored SIGTERM`);
      },
    };
  }

  async function runShellBlocks(t: TestContext, page: string): Promise<string> {
    const cwd = await mkdtemp(join(tmpdir(), 'lanemq-curl-'));
    t.after(() => rm(cwd, { recursive: true }));
    const blocks = [...readFileSync(join(repositoryRoot, page), 'utf8').matchAll(/^```sh\n(.*?)^```/gms)];
    const script = blocks.map(([, block]) => block.replaceAll('http://127.0.0.1:6632', broker.url)).join('echo\n');
    const command = `lanemq() { XDG_CONFIG_HOME=$PWD "${process.execPath}" "${brokerMain}" "$@"; }\n`;
    const { stdout, stderr } = await exec('sh', ['-eu', '-c', command + script], { ...options(), cwd });
    assert.equal(stderr, '');
    return stdout;
  }

  it('all have a test', () => {
    const files = readdirSync(join(repositoryRoot, 'examples')).filter((file) => file.endsWith('.ts'));
    assert.deepEqual(files.sort(), [...Object.keys(outputs), ...testedSeparately].map((name) => `${name}.ts`).sort());
  });

  it('the curl guide pushes, pops, acks and seeks', needsCurl, async (t) => {
    const output = await runShellBlocks(t, 'docs/guides/curl.md');
    assert.equal(output.match(/"status":"queued"/g)?.length, 3);
    assert.match(output, /"partition":"customer-42".*"offset":0.*"offset":1/);
    assert.equal(output.match(/"success":true,"error":null/g)?.length, 2);
    assert.match(output, /"name":"orders"/);
    assert.match(output, /"name":"billing"/);
    assert.match(output, /"status":"healthy"/);
    assert.match(output, /"group":"billing","state":"consumed"/);
    assert.match(output, /"highWatermark":2/);
    assert.match(output, /"partitionsUpdated":2/);
    assert.match(output, /"messages":\[\],"total":0/);
  });

  it('the filter guide filters, links and repartitions', needsCurl, async (t) => {
    const output = await runShellBlocks(t, 'docs/guides/filters.md');
    assert.equal(output.match(/"type":"link".*"queueName":"escalated"/g)?.length, 1);
    assert.match(output, /^oncall: no message of this lane has matched data.priority > 5$/m);
    assert.match(output, /"where":"set"/);
    assert.match(output, /"queue":"tickets","where":"data.priority <= 7"/);
    const { filtered, partition, messages } = JSON.parse(output.slice(output.lastIndexOf('{"success":true')));
    assert.deepEqual([filtered, partition, messages[0].data], [true, '9', { priority: 9 }]);
  });

  it('the queue/v1 reference enqueues, polls and commits', needsCurl, async (t) => {
    const output = await runShellBlocks(t, 'docs/reference/queue-v1.md');
    assert.match(output, /"accepted":2,.*"messages":\[\{"partition":25,.*"watermark":"2".*"committed":1\}$/);
    assert.doesNotMatch(output, /"status":[45]/);
  });

  it('the quickstart worker handles each event once, in order, and stops on SIGTERM', async (t) => {
    assert.match(await run('quickstart-shop', 'anna', 'order-of-anna'), /shipped, queued/);
    const worker = startWorker(t, 'quickstart-billing');
    for (const [customer, status] of [
      ['anna', 'duplicate'],
      ['ben', 'queued'],
    ]) {
      const output = await run('quickstart-shop', customer, `order-of-${customer}`);
      assert.equal(output.match(new RegExp(`, ${status}$`, 'gm'))?.length, 3);
    }
    await until(async () => worker.lines().length >= 8, 'both orders are handled');
    await worker.stop();
    assert.equal(worker.errors(), '');
    for (const customer of ['anna', 'ben']) {
      const order = `order-of-${customer}`;
      const done = (event: string) => `${customer}: ${order} ${event}, done`;
      assert.deepEqual(
        worker.lines().filter((line) => line.includes(order)),
        [done('created'), `charging ${order}`, done('paid'), done('shipped')],
      );
    }
  });

  for (const [name, shown] of Object.entries(outputs))
    it(`${name} prints what its guide shows`, async () => assertPrints(name, await run(name), shown));

  it("the guide on retries pauses the account for a response's Retry-After", (t) => {
    const [, snippet] = codeBlocks('guides/retries', 'ts');
    t.mock.method(Date, 'now', () => 0);
    for (const [after, delayMs] of [
      ['30', 30_000],
      [new Date(30_000).toUTCString(), 30_000],
      [null, 0],
    ]) {
      const response = new Response(null, { status: 429, headers: after === null ? {} : { 'retry-after': after } });
      assert.throws(() => runInNewContext(snippet, { RetryLater, response }), {
        delayMs,
        pause: 'account',
      });
    }
  });

  it('rate-limiting throttles the group and the partition', async () => {
    const output = await run('rate-limiting');
    // At ten a second, the last message is due after 1,400 ms.
    for (const kind of ['email', 'call']) {
      assert.ok(Number(new RegExp(`^${kind} 14 after (\\d+) ms`, 'm').exec(output)?.[1]) >= 800, output);
    }
  });

  it('the scheduler runs only due jobs, once each, on the worker that owns the partition', async (t) => {
    await run('scheduler', 'schedule', 'key-0', '86400000', 'tomorrow');
    const workers = [1, 2].map((number) => startWorker(t, 'scheduler', 'work', `${number}/2`));
    const jobs = ['job-0', 'job-1', 'job-2', 'job-3'];
    for (const [i, job] of jobs.entries()) await run('scheduler', 'schedule', `key-${i}`, String(i * 100), job);
    const ran = () => workers.flatMap((worker) => worker.lines()).map((line) => line.split(' ')[1]);
    await until(async () => ran().length >= jobs.length, 'all due jobs ran');
    for (const [i, worker] of workers.entries()) {
      await worker.stop();
      const parities = worker.lines().map((line) => Number(line.split('partition ')[1]) % 2);
      assert.deepEqual([...new Set(parities)], [i]);
    }
    assert.deepEqual(ran().sort(), jobs);
  });

  it('the scheduler prints its usage', async () => {
    await assert.rejects(run('scheduler'), { code: 2, stderr: /^usage: scheduler/ });
  });

  it('webhook-streams counts events, closes sessions and joins reviews', async () => {
    const [events, repositories, reviews] = (await run('webhook-streams')).split('\n\n');
    assert.match(events, /\d+ pull_request$/m);
    assert.match(repositories, /\d+ Codertocat\/Hello-World$/m);
    assert.equal(reviews.match(/Codertocat\/Hello-World#2: (commented|dismissed)/g)?.length, 3);
  });
});
