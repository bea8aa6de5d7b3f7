/** The commands for tasks, on three shards and with tokens. The queue `mail` is spread, and `new` has never had a worker. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { App, DeadLetter, type JobRef, RetryLater } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import type { Tools } from '../../packages/broker/src/cli/command.ts';
import type * as cli from '../../packages/broker/src/cli/run.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { isOverTls } from '../support/transport.ts';

const { run } = await brokerModule<typeof cli>('cli/run.js');
const longName = 'library.documents.services.background_tasks.reindex';

function declareTasks(app: App) {
  const [docs, mail] = [app.queue('docs'), app.queue('mail', { perAccount: {}, options: { spread: 3 } })];
  const bounce = mail.task({ name: 'bounce' }, () => Promise.reject(new DeadLetter('no such address')));
  bounce.onFailure(() => {});
  return {
    bounce,
    send: mail.task({ name: 'send' }, () => 'sent'),
    review: docs.task({ name: 'review' }, (_, job) => job.waitFor('approval', { timeout: '1h' })),
    reindex: docs.task({ name: longName }, () => {}),
    translate: docs.declare({ name: 'translate' }),
  };
}

describe('the commands for tasks', { skip: isOverTls }, () => {
  let broker: BrokerProcess;
  let app: App;
  let worker: Worker;
  let tasks: ReturnType<typeof declareTasks>;
  let adminToken: string;

  async function tokenFor(rights: string): Promise<string> {
    const args = [brokerMain, 'token', 'create', '--data', broker.dataFolder, ...rights.split(' ')];
    const token = String(execFileSync(process.execPath, args, { stdio: 'pipe' })).trim();
    const headers = { authorization: `Bearer ${token}`, connection: 'close' };
    await until(
      async () => (await fetch(`${broker.url}/api/v1/resources/queues`, { headers })).ok,
      'the token is accepted',
    );
    return token;
  }

  /** Returns stdout and stderr together. */
  async function lanemq(line: string, code = 0, token = adminToken): Promise<string> {
    const lines: string[] = [];
    const out = (text: string): void => void lines.push(text);
    const terminal = { out, err: out, columns: 200, ask: null, lines: Readable.from([]) };
    const environment = { LANEMQ_URL: broker.url, LANEMQ_TOKEN: token };
    assert.equal(
      await run(line.split(' '), environment, terminal, { version: '0.0.0' } as Tools),
      code,
      lines.join('\n'),
    );
    return lines.join('\n');
  }
  const json = async (line: string) => JSON.parse(await lanemq(`${line} -o json`));
  const phaseOf = async (job: JobRef): Promise<string> => (await job.status()).phase;

  before(async () => {
    broker = await BrokerProcess.start({ args: ['--shards', '3', '--auth', 'tokens', '--public-paths', '/health'] });
    adminToken = await tokenFor('--role admin');
    app = new App({ url: broker.url, bearerToken: adminToken, logger: null });
    tasks = declareTasks(app);
    worker = new Worker(app, { grace: 0 });
    await worker.start();
  });
  after(async () => {
    await worker?.stop();
    await app?.close();
    await broker?.dispose();
  });

  it('pauses, resumes and erases exactly the customer that it names', async () => {
    const names = ['50%', '50%25', 'org:42', 'org', '_', '<b>&"x"', 'é'.repeat(20) + 'x'.repeat(160)];
    const accounts = [...names, undefined];
    const later = await Promise.all(
      accounts.map((account) => tasks.send.enqueue(undefined, { ...(account && { account }), delay: '1h' })),
    );
    // In this queue, the stored spelling of `50%` is only known as the name of another customer.
    await tasks.review.enqueue(undefined, { account: '50%25', delay: '1h' });
    for (const [at, name] of names.entries()) {
      assert.equal(
        await lanemq(`customer pause ${name} --reason unpaid`),
        `The customer ${name} is paused in docs, mail.`,
      );
      const held = await tasks.send.enqueue(undefined, { account: name });
      assert.equal((await json(`jobs show ${held.id}`)).why, `The customer ${name} is paused: unpaid.`);
      assert.ok((await lanemq(`jobs --account ${name}`)).includes(`${name} is paused in docs, mail: unpaid.`));
      assert.deepEqual((await lanemq('status')).match(/is paused in .*: unpaid/g), ['is paused in docs, mail: unpaid']);
      assert.deepEqual(await json(`customer resume ${name}`), {
        changed: ['docs', 'mail'],
        unchanged: [],
        failed: [],
        skipped: [],
      });
      assert.equal(await held.result(), 'sent');
      await tasks.send.schedule('daily', undefined, { every: '1d', account: name });
      assert.match(await lanemq(`customer erase ${name}`, 2), /deletes [23] jobs, 1 schedule .*mail: add --yes/);
      assert.deepEqual(
        (await json(`customer erase ${name} --yes`)).changed,
        name === '50%25' ? ['docs', 'mail'] : ['mail'],
      );
      assert.deepEqual(
        await Promise.all(later.map(phaseOf)),
        accounts.map((_, each) => (each <= at ? 'unknown' : 'delayed')),
      );
      assert.deepEqual(await json('schedules'), []);
    }
    assert.match(await lanemq('customer erase nobody --yes', 5), /has nothing in docs, mail/);
    assert.match(await lanemq('customer pause acme --dry-run', 2), /nothing was changed/);
    assert.match(await lanemq('customer resume acme'), /is not paused in docs, mail/);
  });

  it('fails if one queue does, and names both sides', async () => {
    const token = await tokenFor('--grant read:docs --grant manage:mail');
    const jobs = await Promise.all(
      [tasks.review, tasks.send].map((task) => task.enqueue(undefined, { account: 'acme', delay: '1h' })),
    );
    assert.match(await lanemq('customer pause acme', 4, token), /is paused only in mail\. It failed in docs \(/);
    await lanemq('account mail limited weight=2');
    const paused = await fetch(`${broker.url}/api/v1/resources/queues/mail/accounts?onlyPaused=true`, {
      headers: { authorization: `Bearer ${token}` },
    });
    assert.deepEqual((await paused.text()).match(/"account":"\w+"/g), ['"account":"acme"']);
    assert.match(await lanemq('status', 0, token), /acme is paused in mail\./);
    assert.match(await lanemq('customer erase acme --dry-run', 4, token), /1 job, .* in mail\. It would fail in docs/);
    assert.match(await lanemq('customer erase acme --yes', 4, token), /is erased only in mail\. It failed in docs/);
    assert.deepEqual(await Promise.all(jobs.map(phaseOf)), ['delayed', 'unknown']);
    assert.match(await lanemq('customer pause acme', 5, await tokenFor('--grant read:other')), /no queue of tasks/);
    const narrow = await tokenFor('--grant manage:mail');
    assert.match(await lanemq('customer erase acme --yes', 4, narrow), /cannot read all queues/);
    await lanemq('customer resume acme --queue mail', 0, narrow);
    await lanemq('customer resume acme', 0, await tokenFor('--grant manage:*'));
  });

  it('covers a queue that has never had a worker, and erases nothing from its readers', async () => {
    const task = app.queue('new').declare({ name: 'work' });
    for (const action of ['pause a:b', 'erase a:b --yes']) {
      await task.enqueue(undefined, { account: 'a:b' });
      assert.equal((await json('customer erase a:b --dry-run')).jobs, 1);
      assert.deepEqual((await json(`customer ${action}`)).changed, ['docs', 'mail', 'new']);
      await app.client.queue('new').delete();
    }
    const job = await task.enqueue(undefined, { account: 'a:b' });
    await lanemq('configure copies from=new');
    assert.match(await lanemq('customer erase a:b --yes', 1), /in new \(its jobs would also disappear from copies/);
    assert.equal(await phaseOf(job), 'queued');
    assert.doesNotMatch(await lanemq('status'), /could not be checked/);
    for (const queue of ['copies', 'new']) await app.client.queue(queue).delete();
  });

  it('finds the jobs of a queue that has another retention and no worker now', async () => {
    const queue = app.client.queue('kept');
    await queue.configure({ accountSeparator: ':', retentionEnabled: true, retentionSeconds: 86_400 });
    await app.queue('kept').declare({ name: 'work' }).enqueue(undefined, { account: 'gone' });
    await app.client.ack(await queue.pop(), 'completed');
    assert.deepEqual((await json('customer erase gone --yes')).changed, ['kept']);
    await queue.delete();
  });

  it('covers a queue that has only schedules, and an empty one whose worker has gone', async () => {
    const task = app.queue('later').declare({ name: 'work' });
    for (const account of ['c:d', 'c']) await task.schedule(account, undefined, { every: '1d', account });
    for (const flags of ['', ' --queue later']) assert.equal((await json(`schedules${flags}`)).length, 2);
    assert.equal((await json('customer erase c:d --dry-run')).schedules, 1);
    assert.deepEqual((await json('customer erase c:d --yes')).changed, ['later']);
    assert.deepEqual(
      (await json('schedules')).map(({ id }: JobRef) => id),
      ['c'],
    );

    const other = new App({ url: broker.url, bearerToken: adminToken, logger: null });
    other
      .queue('idle', { options: { retentionEnabled: true, retentionSeconds: 86_400 } })
      .task({ name: 'work' }, () => {});
    const gone = new Worker(other);
    await gone.start();
    await gone.stop();
    await other.close();
    for (const action of ['pause c', 'erase c --yes'])
      assert.deepEqual((await json(`customer ${action}`)).changed, ['docs', 'idle', 'later', 'mail']);
    assert.deepEqual(await json('schedules'), []);
    for (const queue of ['idle', 'later']) await app.client.queue(queue).delete();
  });

  it('changes no plain queue, whatever its messages and options, and names those that it skips', async (t) => {
    const [todos, drained] = ['todos', 'drained'].map((name) => app.client.queue(name));
    t.after(() => Promise.all([todos.delete(), drained.delete()]));
    await todos.partition('e:1').push({ task: 'work', args: {} });
    await drained.configure({ accountSeparator: ':', forgetAfterSeconds: 86_400 });
    await app.client.timers.schedule(drained.partition('e:1'), 'schedule:invoice:e', 1, { every: '1d' });
    const stored = async () => {
      const { queues, timerRows } = await app.client.admin.listQueues();
      const plain = queues.filter(({ isTaskQueue }) => !isTaskQueue);
      return [timerRows, plain.map(({ setOptions, messages }) => [setOptions, messages])];
    };
    const before = await stored();
    const own = await tasks.send.enqueue(undefined, { account: 'e', delay: '1h' });
    assert.deepEqual(await json('jobs cancel --account e --yes'), { changed: 1 });
    assert.equal(await phaseOf(own), 'cancelled');
    for (const action of ['pause e', 'erase e --yes']) {
      assert.match(await lanemq(`customer ${action}`), /in docs, mail\. It skipped drained, todos,/);
      assert.match(await lanemq(`customer ${action} --queue todos`, 5), /todos is not a queue of tasks/);
    }
    assert.deepEqual(await stored(), before);
  });

  it('finds a job behind any number of other messages', async (t) => {
    const queue = app.client.queue('buried');
    t.after(() => queue.delete());
    const job = await app.queue('buried').declare({ name: 'work' }).enqueue(undefined, { account: 'f:g' });
    await queue.partition('f%3Ag:1').pushMany(Array.from({ length: 150 }, (_, value) => ({ value })));
    assert.deepEqual((await json('customer erase f:g --yes')).changed, ['buried']);
    assert.equal(await phaseOf(job), 'unknown');
  });

  it('erases a customer in a spread queue without accounts', async (t) => {
    t.after(() => app.client.queue('wide').delete());
    await app.client.queue('wide').configure({ spread: 3 });
    const work = app.queue('wide').declare({ name: 'work' });
    const jobs = await Promise.all([
      ...['a', 'b', 'c'].map((lane) => work.enqueue(undefined, { account: 'o:p', lane })),
      work.enqueue(undefined, { account: 'o:p', delay: '1h' }),
      work.enqueue(undefined, { account: 'o' }),
    ]);
    for (const account of ['o:p', 'o']) await work.schedule(account, undefined, { every: '1d', account });
    // These lanes have only keys.
    const scopes = ['o%3Ap', 'only', 'o'].map((account) =>
      [...'defghi'].map((lane) => app.client.kv.of({ queue: 'wide', partition: `${account}:${lane}` })),
    );
    for (const keys of scopes.flat()) await keys.put('contract', 'city', 'Oslo', { forever: true });
    const countKeys = async (scope: (typeof scopes)[number]) =>
      (await Promise.all(scope.map((keys) => keys.get('contract', 'city')))).filter(({ found }) => found).length;
    const { partitions, messages, timers, keys } = await app.client
      .queue('wide')
      .account('o:p')
      .delete({ dryRun: true });
    assert.deepEqual({ partitions, messages, timers, keys }, { partitions: 4, messages: 4, timers: 1, keys: 6 });
    for (const customer of ['o:p', 'only']) {
      assert.deepEqual((await json(`customer erase ${customer} --dry-run`)).changed, ['wide']);
      assert.deepEqual((await json(`customer erase ${customer} --yes`)).changed, ['wide']);
    }
    assert.deepEqual(await Promise.all(scopes.map(countKeys)), [0, 0, 6]);
    assert.deepEqual(await Promise.all(jobs.map(phaseOf)), [...Array(4).fill('unknown'), 'queued']);
    assert.deepEqual(
      (await json('schedules --queue wide')).map(({ account }) => account),
      ['o'],
    );
  });

  for (const spread of [false, 3]) {
    it(`erases a customer that has only keys, before the first worker of a ${spread ? 'spread' : 'plain'} queue`, async (t) => {
      const queue = app.client.queue(`keyed-${spread}`);
      t.after(() => queue.delete());
      await queue.configure({ spread });
      for (const lane of 'defghi')
        await app.client.kv.of({ queue: queue.name, partition: `k:${lane}` }).put('a', 'b', 1, { forever: true });
      await assert.rejects(queue.account('k').delete(), /has no accounts/);
      // Only the shard of this job knows that the queue has tasks.
      await app.queue(queue.name).declare({ name: 'work' }).enqueue();
      assert.equal((await queue.account('k').delete({ dryRun: true })).keys, 6);
      assert.deepEqual((await json('customer erase k --yes')).changed, [queue.name]);
      assert.equal((await queue.account('k').delete({ dryRun: true })).existed, false);
    });
  }

  it('shows and ends a pause in a queue that has only had schedules', async (t) => {
    t.after(() => app.client.queue('planned').delete());
    await app.queue('planned').declare({ name: 'work' }).schedule('daily', undefined, { every: '1d', account: 'l' });
    await lanemq('customer pause k --queue planned');
    await lanemq('customer erase l --yes');
    for (const line of ['status', 'jobs --account k']) assert.match(await lanemq(line), /k is paused in planned/);
    assert.deepEqual((await json('customer resume k')).changed, ['planned']);
  });

  it("finds a lane that is named after a job's ID, also when the job is gone", async () => {
    const [job, long] = await Promise.all(
      ['m', 'm'.repeat(180)].map((account) => tasks.send.enqueue(undefined, { account, delay: '1h' })),
    );
    const kinds = async ({ id }: JobRef) => (await json(`find ${id}`)).map(({ kind }: { kind: string }) => kind);
    const queue = app.client.queue('progress');
    await queue.partition(job.id).push({ percent: 1 });
    assert.deepEqual([await kinds(job), await kinds(long)], [['lane', 'job'], ['job']]);
    await lanemq('customer erase m --yes');
    assert.deepEqual(await kinds(job), ['lane']);
    await queue.delete();
    assert.match(await lanemq(`find ${job.id}`, 5), /has no such job/);
  });

  it("erases a customer's own job in a queue of failure handlers", async () => {
    const other = new App({ url: broker.url, bearerToken: adminToken, logger: null });
    await other.queue('mail.on-failure').declare({ name: 'work' }).enqueue(undefined, { account: 'i', delay: '1h' });
    await other.close();
    assert.deepEqual((await json('customer erase i --yes')).changed, ['mail.on-failure']);
  });

  it('erases the jobs of failure handlers, or says that it cannot', async () => {
    const customers = ['n%_"ü', 'n%_"ü:2', 'n%_"ü2'];
    for (const account of customers) await tasks.bounce.enqueue(undefined, { account });
    const handled = async (): Promise<number> =>
      (await json('jobs --queue mail.on-failure --phase succeeded --limit 1000')).filter(({ args }) =>
        args.partition.startsWith('n%25_'),
      ).length;
    await until(async () => (await handled()) === 3, 'the handlers have run');
    const erase = (at: number, queue: string) => `customer erase ${customers[at]} --queue ${queue} --yes`;
    const narrow = await tokenFor('--grant manage:mail');
    assert.match(await lanemq(erase(0, 'mail'), 4, narrow), /erased only in mail\. It failed in mail\.on-failure/);
    assert.equal(await handled(), 3);
    assert.deepEqual((await json(erase(0, 'mail.on-failure'))).changed, ['mail.on-failure']);
    assert.equal(await handled(), 2);
    await lanemq(erase(1, 'mail'), 0, await tokenFor('--grant manage:mail*'));
    assert.equal(await handled(), 1);
    await lanemq(erase(2, 'mail'));
  });

  it('lists and changes only the jobs of a period, in every shard', async () => {
    const [batches, times] = [[] as string[][], [] as string[]];
    for (let batch = 0; batch < 3; batch++) {
      const jobs = await Promise.all(
        [...'abcdefgh'].map((account) => tasks.bounce.enqueue(undefined, { account, delay: '1h' })),
      );
      batches.push(jobs.map(({ id }) => id).sort());
      const endMs = Math.max(...(await Promise.all(jobs.map(async (job) => Number((await job.status()).enqueuedAt)))));
      times.push(new Date(endMs + 50).toISOString());
      await until(async () => Date.now() > endMs + 100, 'the period is over');
    }
    const ids = async (flags: string) =>
      (await json(`jobs --task bounce --limit 99 ${flags}`)).map(({ id }: JobRef) => id).sort();
    assert.deepEqual(
      [await ids(`--to ${times[0]}`), await ids(`--from ${times[1]}`), await ids('--to 1d')],
      [batches[0], batches[2], []],
    );
    assert.deepEqual(await json(`jobs cancel --from ${times[0]} --to ${times[1]} --yes`), { changed: 8 });
    assert.deepEqual(await ids('--phase cancelled --from 1d'), batches[1]);
    assert.match(await lanemq('jobs --from 1h --to 2h', 2), /--from is later than --to/);
  });

  it('finds a job by its ID, and sends it an event once, with every digit', async () => {
    const job = await tasks.review.enqueue(undefined, { priority: 3 });
    await until(async () => (await phaseOf(job)) === 'waiting', 'the job waits');
    assert.match(await lanemq(`find ${job.id}`), /job +docs +review +- +waiting/);
    assert.match(await lanemq(`jobs show ${job.id}`), /priority: 3/);
    assert.match(await lanemq(`jobs send ${job.id} approval yes`, 2), /invalid JSON/);
    assert.match(await lanemq(`jobs send ${job.id} approval true --dry-run`, 2), /nothing was changed/);
    assert.match(await lanemq(`jobs send ${job.id} paid 12345678901234567891`), /sent; the job waits for approval/);
    const { partition, key } = job.address;
    const log = await fetch(`${broker.url}/api/v1/resources/queues/docs/partitions/${partition}/messages/${key}/log`, {
      headers: { authorization: `Bearer ${adminToken}` },
    });
    assert.match(await log.text(), /:12345678901234567891/);
    assert.match(await lanemq(`jobs send ${job.id} paid`, 5), /has that event already/);
    assert.deepEqual(await json(`jobs send ${job.id} approval {"by":"Ada"}`), { changed: 1 });
    assert.deepEqual(await job.result(), { by: 'Ada' });
    assert.match(await lanemq(`jobs send ${job.id} other`, 5), /its phase is succeeded/);
  });

  it('names failed tasks, and those that no worker has', async () => {
    const { address } = await tasks.translate.enqueue();
    await assert.rejects((await tasks.bounce.enqueue()).result());
    await until(
      async () => /translate in docs: 1 job cannot start: no worker has this task/.test(await lanemq('status')),
      'it is an alert',
    );
    const status = await lanemq('status');
    assert.match(status, /1 job failed: .*no such address +lanemq jobs --queue mail --task bounce --phase failed/);
    assert.doesNotMatch(status, /dead letter|group/);
    assert.match(await lanemq(`why docs ${address.partition}`), /No worker has the task translate\./);
  });

  it('counts a process once, and shows the durations of its tasks', async () => {
    assert.match(await lanemq('workers'), /^1 worker\n.*\n.* docs, mail, mail.on-failure$/);
    await until(async () => (await json('workers docs'))[0]?.leasedLanes === 0, 'scripts get the rows of consumers');
    await until(
      async () => /send +mail +7 +0 +[\d.]+m?s +[\d.]+m?s +1/.test(await lanemq('tasks')),
      'the runs are reported',
    );
    assert.doesNotMatch(await lanemq('tasks --queue docs'), /mail/);
  });

  it('tells apart tasks whose names start with a long module path', async () => {
    await tasks.reindex.enqueue();
    assert.match(await lanemq(`jobs --task ${longName}`), /^library\.\S*…\S*\.reindex /m);
    await until(async () => (await lanemq('tasks')).includes(longName), 'the whole name is listed');
  });

  it('finds a failed job by an argument, and runs it again with corrected ones', async (t) => {
    const own = new App({ url: broker.url, bearerToken: adminToken, logger: null });
    const input = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } } as const;
    const invite = own
      .queue('invites', { options: { spread: 3 } })
      .task({ name: 'invite', input }, ({ to, id }, job) => {
        if (!to.includes('@')) throw new DeadLetter('no address');
        return [to, String(id), job.account, job.retriesLeft, job.headers['request']];
      });
    const parent = own
      .queue('batches')
      .task({ name: 'batch', retries: 0 }, (_, job) => job.gather('all', [invite.prepare({ to: 'max', id: 3 })]));
    const second = new Worker(own, { grace: 0 });
    t.after(() => second.stop().then(() => own.close()));
    await second.start();
    const options = { account: '50%', lane: 'x', retries: 7, expires: '1h', headers: { request: 'r1' } };
    const refs = await Promise.all(['kim', 'lee'].map((to) => invite.enqueue({ to, id: 1 }, { ...options, key: to })));
    await until(async () => (await phaseOf(refs[1])) === 'failed', 'both have failed');
    const where = "--queue invites --where data.args.to='kim'";
    const [found, ...others] = await json(`jobs ${where}`);
    assert.deepEqual([found.id, found.lane, others], [refs[0].id, 'x', []]);
    assert.match(await lanemq(`jobs retry ${found.id} --args [1] --yes`, 2), /must be a JSON object/);
    const { id } = await json(`jobs retry ${found.id} --args {"to":"kim@example.com","id":9007199254740993} --yes`);
    assert.deepEqual(await own.job(id).result(), ['kim@example.com', '9007199254740993', '50%', 7, 'r1']);
    assert.equal((await own.job(id).status()).lane, 'x');
    assert.match(await lanemq(`jobs retry ${id} --args {} --yes`, 1), /its phase is succeeded/);
    assert.deepEqual(await Promise.all(refs.map(phaseOf)), ['cancelled', 'failed']);
    assert.match(await lanemq(`jobs retry ${found.id} --args {} --yes`, 1), /its phase is cancelled/);
    await invite.enqueue({ to: 'kim', id: 2 }, { account: '50%' }).then((ref) => ref.result().catch(() => {}));
    assert.equal((await json(`jobs cancel --phase failed ${where} --yes`)).changed, 1);
    assert.equal(await phaseOf(refs[1]), 'failed');
    await assert.rejects((await parent.enqueue()).result());
    const [child] = await json("jobs --queue invites --where data.args.to='max'");
    assert.match(await lanemq(`jobs retry ${child.id} --args {} --yes`, 1), /Correct the parent/);
  });

  it("lets a worker with only the consume grant pause an account, and hides the reason from a customer's token", async (t) => {
    const connect = async (bearerToken: string): Promise<App> => {
      const each = new App({ url: broker.url, bearerToken, logger: null });
      t.after(() => each.close());
      return each;
    };
    const [consumer, customer] = [
      await connect(await tokenFor('--grant consume:calls')),
      await connect((await app.client.issueToken({ grants: ['read:calls'], partition: 'b:*' })).token),
    ];
    await app.client.queue('calls').configure({ forgetAfterSeconds: 3600, accountSeparator: ':' });
    const call = app.queue('calls').declare({ name: 'call' });
    const refs = [await call.enqueue({}, { account: 'b' }), await call.enqueue({}, { account: 'b', delay: '1h' })];
    consumer
      .queue('calls')
      .task({ name: 'call' }, () => Promise.reject(new RetryLater('2h', 'b is blocked', { pause: 'account' })));
    const second = new Worker(consumer, { grace: 0 });
    await second.start();
    await until(async () => (await refs[1].status()).pause !== null, 'the account is paused');
    await second.stop();
    assert.equal((await refs[1].status()).pause?.reason, 'b is blocked');
    const { pause } = await customer.queue('calls').declare({ name: 'call' }).job(refs[1].id).status();
    assert.deepEqual([pause?.scope, pause?.by, pause?.reason], ['account', null, null]);
  });

  it('keeps the last run of a schedule that is declared again, also over a restart', async () => {
    const declare = (every: '1s' | '1h') => tasks.send.schedule('often', undefined, { every, account: 'org:42' });
    const lastRun = async () => (await json('schedules --queue mail --account org:42'))[0].lastRunAt;
    await declare('1h');
    assert.equal(await lastRun(), null);
    await declare('1s');
    await until(async () => (await lastRun()) !== null, 'it has run');
    await declare('1h');
    assert.match(await lanemq('schedules'), /send +often +org:42 +mail +every 3600s +\d+\w ago +\d{4}-/);
    await worker.stop();
    await broker.restart();
    assert.notEqual(await lastRun(), null);
  });
});
