/** The services that use LaneMQ. Each has its own token, so each could be a deployment of its own. */
import { Inject, Injectable } from '@nestjs/common';
import { type HandlerContext, LaneClient, type Message, RetryLater } from 'lanemq/client';
import { OutboxRelay } from 'lanemq/postgres';
import type { ClientBase } from 'pg';
import { Database } from './database.ts';

type Import = { account: string; emails: string[] };
type Row = { account: string; email: string };
type Summary = { account: string; imported: number; failed: number };

const url = process.env.LANEMQ_URL ?? 'http://127.0.0.1:6632';
const as = (service: string) => ({ url, bearerToken: process.env[`${service}_TOKEN`], handleSignals: false });

@Injectable()
export class Imports {
  readonly #client = new LaneClient(as('API'));
  #relay?: OutboxRelay;
  onApplicationBootstrap = () => {
    this.#relay = new OutboxRelay({ broker: as('RELAY') });
  };
  onModuleDestroy = () => Promise.all([this.#relay?.stop(), this.#client.close()]);

  /** The job exists if and only if the caller's transaction commits. */
  async enqueue(db: ClientBase, id: string, job: Import): Promise<void> {
    await db.query(`select lanemq.push('imports', $1, $2, $3)`, [`${job.account}:${id}`, JSON.stringify(job), id]);
  }

  /** Lets a browser follow this import, and nothing else. */
  async statusLink(account: string, id: string) {
    const partition = `${account}:${id}`;
    const { token } = await this.#client.issueToken({ grants: ['read:imports'], partition, ttlSeconds: 3600 });
    const path = `queues/imports/partitions/${encodeURIComponent(partition)}/messages/${id}/status`;
    return { url: `${url}/api/v1/resources/${path}`, token };
  }
}

@Injectable()
export class Worker {
  @Inject(Database) private readonly database!: Database;
  readonly #client = new LaneClient(as('WORKER'));
  readonly #rows = this.#client.queue<Row>('rows').concurrency(8).each();
  onModuleDestroy = () => this.#client.close();

  onApplicationBootstrap(): void {
    const imports = this.#client.queue<Import>('imports').concurrency(4).each();
    void imports.consume((job, context) => this.#advance(job, context));
    void this.#rows.consume(({ data }) => this.database.addContact(data.account, data.email));
  }

  /** Pushes a job for each row, then comes back until all are completed or dead-lettered. */
  async #advance(job: Message<Import>, { progress }: HandlerContext): Promise<void> {
    const { account, emails } = job.data;
    const keys = this.#client.kv.of(job);
    const partitionOf = (row: number) => `${job.partition}-${row}`;
    const { value: saved } = await keys.get<Summary>('import', 'summary');
    if (!saved) {
      const rows = emails.map((email, row) => ({ partition: partitionOf(row), value: { account, email } }));
      await this.#rows.pushMany(rows.map((row) => ({ ...row, transactionId: 'row' })));
    }
    const summary = saved ?? { account, imported: 0, failed: 0 };
    for (let row = summary.imported + summary.failed; row < emails.length; row++) {
      void progress({ done: row, total: emails.length });
      const { final, state } = await this.#rows.partition(partitionOf(row)).status('row');
      if (!final) {
        await keys.put('import', 'summary', summary, { ttl: '1d' });
        throw new RetryLater(500);
      }
      summary[state === 'completed' ? 'imported' : 'failed']++;
    }
    // Atomic, so there is one notification.
    const notifications = this.#client.queue<Summary>('notifications').partition(account);
    await this.#client.transaction().ack(job, 'completed', { result: summary }).push(notifications, summary).commit();
  }
}

@Injectable()
export class Mailer {
  readonly #client = new LaneClient(as('MAILER'));
  onModuleDestroy = () => this.#client.close();

  /** Give your mail provider the message's `id` as an idempotency key. */
  onApplicationBootstrap(): void {
    const notifications = this.#client.queue<Summary>('notifications').each();
    void notifications.consume(({ data }) => {
      console.log(`mail to ${data.account}: ${data.imported} imported, ${data.failed} failed`);
    });
  }
}
