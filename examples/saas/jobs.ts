/** The tasks of the service, and the provider that runs them. */
import { Inject, Injectable } from '@nestjs/common';
import { OutboxRelay } from 'lanemq/postgres';
import { App, type JobRef, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { Database } from './database.ts';

type Summary = { account: string; imported: number; failed: number };

const url = process.env.LANEMQ_URL ?? 'http://127.0.0.1:6632';
const app = new App(url);
const queue = (name: string) => app.queue(name, { lease: '10s', forgetAfter: '1d' });
const account = (args: { account: string }) => args.account;

const row = typed<{ account: string; email: string }>();
const addContact = queue('rows').declare({ name: 'add', input: row, account, retries: 2, backoff: '100ms' });

/** Give your mail provider the job's `id` as an idempotency key. */
const notify = queue('notifications').task({ name: 'mail', input: typed<Summary>(), account }, (summary) => {
  console.log(`mail to ${summary.account}: ${summary.imported} imported, ${summary.failed} failed`);
});

/** Enqueues a job for each row, a tenth at a time, and waits until all are completed or dead-lettered. */
export const importContacts = queue('imports').task(
  { name: 'import', input: typed<{ account: string; emails: string[] }>(), account },
  async ({ account, emails }, job) => {
    const summary = { account, imported: 0, failed: 0 };
    const size = Math.ceil(emails.length / 10);
    for (let done = 0; done < emails.length; done += size) {
      await job.step(`progress ${done}`, () => job.progress({ done, total: emails.length }));
      const rows = emails.slice(done, done + size).map((email) => addContact.prepare({ account, email }));
      const outcomes = await job.gather(`rows ${done}`, rows, { returnOutcomes: true });
      for (const { succeeded } of outcomes) summary[succeeded ? 'imported' : 'failed']++;
    }
    await notify.enqueue(summary, { key: job.id });
    return summary;
  },
);

/** Lets a browser follow this job, and nothing else. */
export async function statusLink({ address: { queue, partition, key } }: JobRef) {
  const { token } = await app.client.issueToken({ grants: [`read:${queue}`], partition, ttlSeconds: 3600 });
  const path = `queues/${queue}/partitions/${encodeURIComponent(partition)}/messages/${key}/status`;
  return { url: `${url}/api/v1/resources/${path}`, token };
}

@Injectable()
export class Jobs {
  @Inject(Database) private readonly database!: Database;
  readonly #worker = new Worker(app, { concurrency: 30 });
  #relay?: OutboxRelay;
  onModuleDestroy = () => Promise.all([this.#relay?.stop(), this.#worker.stop()]);

  onApplicationBootstrap(): Promise<void> {
    addContact.handler(({ account, email }) => this.database.addContact(account, email));
    this.#relay = new OutboxRelay({ broker: { url, bearerToken: process.env.LANEMQ_TOKEN } });
    return this.#worker.start();
  }
}
