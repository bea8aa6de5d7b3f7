/** Values of real libraries in each place of a job. The argument is the URL of an empty database. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { createOpenAI } from '@ai-sdk/openai';
import Anthropic from '@anthropic-ai/sdk';
import { App, type Json, typed } from '@lanemq/tasks';
import { startTestBroker } from '@lanemq/tasks/testing';
import { generateText, type ModelMessage, Output, tool, type UIMessage } from 'ai';
import { Decimal } from 'decimal.js';
import { drizzle } from 'drizzle-orm/node-postgres';
import { bigint, numeric, pgTable, timestamp } from 'drizzle-orm/pg-core';
import OpenAI from 'openai';
import { DataTypes, Sequelize } from 'sequelize';
import { DataSource, EntitySchema } from 'typeorm';
import { z } from 'zod';

const url = process.argv[2];
const responses = JSON.parse(readFileSync('model-responses.json', 'utf8'));
const provider = createServer((request, response) => {
  response.setHeader('content-type', 'application/json').end(JSON.stringify(responses[request.url ?? '']));
});
await once(provider.listen(0, '127.0.0.1'), 'listening');
const at = (path: string) => ({
  baseURL: `http://127.0.0.1:${(provider.address() as AddressInfo).port}${path}`,
  apiKey: 'none',
});
const model = createOpenAI(at('/v1')).chat('gpt-4o');
const city = { name: 'Zürich', founded: '1218-02-18' };
const text = JSON.stringify(city);
const date = new Date(1000);

const app = new App({ logger: null });
const queue = app.queue('values');
const broker = await startTestBroker(app);

export interface Tree {
  at: Date;
  children: Tree[];
  pair: [Date, number];
}
export const input = typed<{ messages: ModelMessage[]; shown: UIMessage[]; tree: Tree }>();
export const chat = queue.task({ name: 'chat', input }, async (args, job) => {
  const loaded: Json<ModelMessage>[] = await job.step('load', () => args.messages);
  // @ts-expect-error The URL of a file arrives as a string.
  const messages: ModelMessage[] = loaded;
  const shown: Json<UIMessage>[] = await job.step('shown', () => args.shown);
  const tree = await job.step('tree', () => args.tree);
  tree.children[0].pair satisfies [string, number];
  // @ts-expect-error A date arrives as a string.
  tree.children[0].at satisfies Date;
  const { text } = await job.step('ask', () => generateText({ model, messages }));
  return { text: text satisfies string, count: shown.length, tree };
});

/**
 * Checks a value as a step's, in the first run and in a replay, and as a result. As an argument, an event and output, it
 * is either checked too, or `refused` at the call.
 */
async function everywhere<T>(
  make: () => T | PromiseLike<T>,
  check: (value: Json<T>, isStep: boolean) => unknown,
  refused?: RegExp,
) {
  const [seen, made, steps]: unknown[][] = [[], [], []];
  const child = queue.task({ name: randomUUID() }, () => made[0]);
  const parent = queue.task({ name: randomUUID(), retries: 0 }, async (_, job) => {
    const value = await job.step('a', async () => made[made.push(await make()) - 1]);
    seen.push(value);
    steps.push(value);
    seen.push(...(await job.gather('child', [child.prepare()])));
    return value;
  });
  const options = { name: randomUUID(), retries: 0, input: z.object({ value: z.unknown().optional() }) };
  const receiver = queue.task(options, async ({ value }, job) => {
    job.write(made[0]);
    seen.push(value, await job.waitFor('e', { timeout: '1h' }));
    await job.sleep('nap', '1h');
  });
  const ref = await parent.enqueue();
  assert.deepEqual((await broker.drain()).errors, []);
  seen.push(await ref.result());
  if (refused) {
    await assert.rejects(receiver.enqueue({ value: made[0] }), refused);
    await assert.rejects(ref.send('e', made[0]), refused);
  } else {
    const received = await receiver.enqueue({ value: made[0] });
    await received.send('e', made[0]);
    assert.deepEqual((await broker.drain({ skipSleeps: true })).errors, []);
    const written = [];
    for await (const { chunks } of received.output()) written.push(...chunks);
    const json = (list: unknown) => JSON.stringify(list, (_, each) => (typeof each === 'bigint' ? Number(each) : each));
    assert.equal(json(written), json(made));
  }
  assert.equal(made.length, 1);
  assert.ok(seen.length >= (refused ? 4 : 8));
  for (const value of seen) await check(value as Json<T>, steps.includes(value));
}

await test('ai', async () => {
  const schema = z.object({ name: z.string(), founded: z.string() });
  await everywhere(
    () => generateText({ model, prompt: 'Where?', output: Output.object({ schema }) }),
    (result, isStep) => {
      assert.equal(result.steps[0].content.find((part) => part.type === 'text')?.text, text);
      if (!isStep) return assert.throws(() => result.text, /text was not stored/);
      assert.deepEqual(
        [result.text, result.steps[0].text, result.output, result.usage.totalTokens],
        [text, text, city, 8],
      );
      return generateText({ model, messages: result.response.messages as ModelMessage[] });
    },
  );
  const failing = tool({ inputSchema: schema, execute: (): Promise<string> => Promise.reject(new Error('closed')) });
  await everywhere(
    () =>
      generateText({
        model: createOpenAI(at('/tools')).chat('gpt-4o'),
        prompt: 'Where?',
        tools: { final_result: failing },
      }),
    (result, isStep) => {
      if (isStep) assert.deepEqual(result.toolCalls[0].input, city);
      assert.equal(String(result.steps[0].content.find((part) => part.type === 'tool-error')?.error), 'Error: closed');
      assert.throws(() => result.output, /output was not stored/);
    },
    /error is a Error/,
  );
  const images = [Buffer.from([255, 216]), new Uint8Array([255, 216])];
  const messages: ModelMessage[] = [{ role: 'user', content: images.map((image) => ({ type: 'image', image })) }];
  await everywhere(
    () => messages,
    (stored) => {
      assert.deepEqual(stored, messages);
      return generateText({ model, messages: stored });
    },
    /image is a Uint8Array/,
  );
});

await test('openai and anthropic', async () => {
  const ask = { model: 'any', max_tokens: 9, messages: [{ role: 'user' as const, content: 'Where?' }] };
  for (const path of ['/v1', '/tools', '/unlisted']) {
    await everywhere(
      () => new OpenAI(at(path)).chat.completions.create(ask),
      (completion: OpenAI.ChatCompletion) => assert.deepEqual(completion, responses[`${path}/chat/completions`]),
    );
  }
  await everywhere(
    () => new OpenAI(at('/v1')).responses.parse({ input: 'Where?', text: responses['/v1/responses'].text }),
    (response) => assert.equal(response.output_text, text),
  );
  for (const path of ['', '/unlisted']) {
    await everywhere(
      () => new Anthropic(at(path)).messages.create(ask),
      (message: Anthropic.Message) => assert.deepEqual(message, responses[`${path}/v1/messages`]),
    );
  }
});

await test('Sequelize, Drizzle and decimal.js', async (t) => {
  const [sequelize, db] = [new Sequelize(url, { logging: false }), drizzle(url)];
  t.after(() => Promise.all([sequelize.close(), db.$client.end()]));
  const Order = sequelize.define('order', { total: DataTypes.DECIMAL, at: DataTypes.DATE, scan: DataTypes.BLOB });
  await Order.sync();
  await everywhere(
    () => Order.create({ total: '9.90', at: date, scan: Buffer.from([255]) }),
    (row) => {
      const { total, at, scan } = Object(row);
      assert.deepEqual([total, at, [...Buffer.from(scan)]], ['9.90', date.toJSON(), [255]]);
    },
  );
  const orders = pgTable('orders', {
    id: bigint({ mode: 'bigint' }),
    total: numeric(),
    at: timestamp({ withTimezone: true }),
  });
  await everywhere(
    () => db.select().from(orders),
    (rows, isStep) =>
      assert.deepEqual(isStep ? rows : rows.map((row) => ({ ...row, id: BigInt(row.id ?? 0) })), [
        { id: 1n, total: '9.90', at: date.toJSON() },
      ] satisfies typeof rows),
  );
  await everywhere(
    () => ({ total: new Decimal('0.1').plus('0.2') }),
    ({ total }) => assert.equal(total satisfies string, '0.3'),
  );
});

await test('TypeORM', async (t) => {
  class User {
    declare id: number;
    declare name: string;
    declare manager: Promise<User>;
    get greeting(): string {
      return `Dear ${this.name}`;
    }
  }
  const entity = new EntitySchema<User>({
    name: 'User',
    target: User,
    columns: { id: { type: Number, primary: true }, name: { type: String } },
    relations: { manager: { type: 'many-to-one', target: 'User', lazy: true } },
  });
  const source = await new DataSource({ type: 'postgres', url, entities: [entity], synchronize: true }).initialize();
  t.after(() => source.destroy());
  await source.manager.insert(User, { id: 1, name: 'Ada' });
  const queries = t.mock.method(source.logger, 'logQuery');
  await everywhere(
    () => source.manager.find(User),
    ([user], isStep) => {
      assert.deepEqual(user, { id: 1, name: 'Ada' });
      if (isStep) assert.equal(user.greeting, 'Dear Ada');
      else assert.throws(() => user.greeting, /greeting was not stored/);
      assert.throws(() => user.manager, /manager was not stored/);
      assert.equal(source.manager.create(User, user as User).name, 'Ada');
    },
  );
  assert.equal(queries.mock.callCount(), 1);
});

await broker.stop();
provider.close();
