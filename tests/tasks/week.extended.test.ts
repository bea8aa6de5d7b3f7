/** A week in production, with only what the manual shows. packages/python/tests/test_week.py is the same in Python. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { App } from 'lanemq/tasks';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { killPrograms, lanemq } from '../support/connector-command.ts';

const module = fileURLToPath(new URL('./week-tasks.js', import.meta.url));

test("a renamed task, a removed argument, a crashing job, an outage and a question about yesterday's job", async (t) => {
  const broker = await BrokerProcess.start({ port: (await freePorts(1))[0] });
  const web = new App({ url: broker.url, logger: null, account: () => 'acme' });
  t.after(() => killPrograms().then(() => Promise.all([web.close(), broker.dispose()])));
  const command = (...args: string[]) => lanemq(args, { LANEMQ_URL: broker.url });
  const declare = (queue: string, name: string) => web.queue(queue).declare({ name });

  const resize = await declare('images', 'resize').enqueue();
  for (let crashes = 0; crashes < 3; crashes++) assert.equal(await command('worker', module).exitCode, null);
  const sendMail = declare('mail', 'send_mail');
  const mail = await sendMail.enqueue({ to: 'ann', cc: 'removed' });
  const worker = command('worker', module);
  await worker.printed(/sent to ann/);
  await worker.printed(/alert: resize: its worker crashed or froze in 3 runs/);
  assert.equal((await resize.status()).phase, 'failed');
  assert.equal(await command('status', '--check').exitCode, 1);

  await until(async () => (await mail.status()).phase === 'unknown', 'the job is forgotten');
  await command('jobs', 'show', mail.id).printed(/Finished jobs are kept for 1 second in mail/);
  await worker.printed(new RegExp(`outcome=succeeded queue=mail task=send_mail account=acme .* id=${mail.id}\n`));

  const gate = join(broker.dataFolder, 'gate');
  const report = await declare('reports', 'report').enqueue({ gate });
  await worker.printed(/reporting/);
  await broker.kill();
  writeFileSync(gate, '');
  await assert.rejects(sendMail.enqueue({ to: 'bob' }), { code: 'network' });
  await broker.launch();
  await worker.printed(/sent to the boss/);
  await report.result();
  assert.deepEqual((await report.status()).errors, [], 'the enqueue of a job outlasts the outage');
  assert.doesNotMatch(worker.stdout, /bob/);
});
