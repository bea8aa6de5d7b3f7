/** The CLI and the broker's log with awkward values: colliding IDs, deep or huge JSON, and control characters. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { limits } from '@lanemq/protocol';
import type { Tools } from '../../packages/broker/src/cli/command.ts';
import type * as cli from '../../packages/broker/src/cli/run.ts';
import type * as config from '../../packages/broker/src/platform/config/mod.ts';
import { freshName } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { isOverTls } from '../support/transport.ts';

const { run } = await brokerModule<typeof cli>('cli/run.js');
const { decodeLines } = await brokerModule<typeof config>('platform/config/mod.js');

const formats = ['table', 'json', 'jsonl'];
const nested = (depth: number, inner = '1'): string => `${'['.repeat(depth)}${inner}${']'.repeat(depth)}`;

describe('awkward values', { skip: isOverTls }, () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ args: ['--audit-lines', 'on'] });
  });
  after(() => broker.dispose());

  const environment = () => ({ LANEMQ_URL: broker.url, XDG_CONFIG_HOME: broker.dataFolder });

  async function lanemq(args: string | readonly string[], input = '') {
    const [out, err]: string[][] = [[], []];
    const terminal = {
      out: (text: string) => out.push(text),
      err: (text: string) => err.push(text),
      columns: null,
      // With a prompt, `top` would take over the real terminal.
      ask: args[0] === 'top' ? null : (question: string) => Promise.resolve(String(err.push(question))),
      lines: decodeLines(Readable.from([Buffer.from(input)])),
    };
    const code = await run(typeof args === 'string' ? args.split(' ') : args, environment(), terminal, {} as Tools);
    return { code, out: out.join('\n'), err: err.join('\n') };
  }

  const stored = async (queue: string) => (await broker.client.pop(queue, { batch: 5000 })).map(({ data }) => data);

  it('imports with different IDs share no key, and each is idempotent', async () => {
    const ids = ['a', 'a-1', 'a-2', 'a-0', 'a-1-1', 'a#1', 'a1'];
    for (const order of [ids, ids.toReversed()]) {
      const queue = freshName('ids');
      const payloads = (id: string) => [0, 1, 2].map((line) => `${id} ${line}`);
      for (const id of [...order, ...order]) await lanemq(`push ${queue} p --text --id ${id}`, payloads(id).join('\n'));
      assert.deepEqual(await stored(queue), order.flatMap(payloads));
    }
    assert.match((await lanemq('push ids p 1 --id a#item-1')).err, /--id must not end in #item-N/);
  });

  it('objects and arrays are one message each, however they are separated', async () => {
    const values = [{ a: '}{' }, [[1], { b: '\\' }], {}, { c: '"][' }];
    for (const indent of [0, 2]) {
      for (const separator of ['', ' ', '\t', '\n', '\r\n']) {
        const queue = freshName('joined');
        await lanemq(`push ${queue} p`, values.map((value) => JSON.stringify(value, null, indent)).join(separator));
        assert.deepEqual(await stored(queue), values);
      }
    }
    for (const input of ['1 234', '{"a":1},{"a":2}', '{"a":1}}{"a":2}', '{"a":1} x', '{"a":1}{"a":'])
      assert.match(
        (await lanemq('push joined p', input)).err,
        /no messages were stored\n.*line 1: invalid JSON/,
        input,
      );
  });

  it('an import resumes inside a line without a gap', async () => {
    const queue = freshName('joined');
    const values = Array.from({ length: 600 }, (_, i) => [i]);
    const line = values.map((value) => JSON.stringify(value)).join('');
    assert.match((await lanemq(`push ${queue} p --id x`, `${line}[oops]`)).err, /500 messages stored.*--from-line 1\n/);
    await lanemq(`push ${queue} p --id x --from-line 1`, line);
    assert.deepEqual(await stored(queue), values);
  });

  it('every command that parses JSON refuses too deep a value', async () => {
    for (const depth of [limits.jsonDepthMax + 3, 200_000]) {
      const json = nested(depth);
      const message = `{"partitionId":"1","transactionId":"t","leaseId":${json}}`;
      for (const [args, input] of [
        [`push deep p ${json}`],
        ['push deep p', json],
        [`push deep p 1 --headers {"a":${json}}`],
        [`set deep k ${json} --forever`],
        ['ack', message],
        ['link deep', message],
      ]) {
        const { code, err } = await lanemq(args, input);
        assert.equal(code, 2);
        assert.match(err, /JSON is nested deeper than/);
      }
    }
  });

  const payloads = {
    'the deepest value': nested(limits.jsonDepthMax - 3),
    'a value that is too long to indent': nested(990, `${'1,'.repeat(280_000)}1`),
    'a string with millions of escapes': JSON.stringify('"'.repeat(7_500_000)),
    'numbers that a double would change': `[${'1.0,'.repeat(1000)}-0]`,
  };
  for (const [name, payload] of Object.entries(payloads)) {
    it(`every command that prints JSON prints ${name}`, async () => {
      const queue = freshName('print');
      const isLarge = payload.length > 100_000;
      assert.equal((await lanemq(`push ${queue} p`, payload)).err, '');
      const commands = [`pop ${queue} --settle --from all --group FORMAT`];
      if (!isLarge) {
        assert.equal((await lanemq(`set ${queue} k ${payload} --forever`)).err, '');
        const popped = await lanemq(`pop ${queue} -o json`);
        assert.equal((await lanemq('ack --status dlq', popped.out)).err, '');
        commands.push(`peek ${queue} p`, `tail ${queue} --from beginning --limit 1`, `dead ${queue}`);
        commands.push(`get ${queue} k`, `keys ${queue}`, `watch ${queue} k --limit 1`);
      }
      for (const command of commands) {
        for (const format of formats) {
          const { code, out } = await lanemq(`${command.replace('FORMAT', format)} -o ${format}`);
          assert.equal(code, 0, command);
          const expected = format === 'table' && payload.startsWith('"') ? JSON.parse(payload) : payload;
          const isWhole = format !== 'table' || command.startsWith('pop');
          if (isWhole) assert.ok(out.replace(/\s+/g, '').includes(expected), `${command} -o ${format}`);
        }
      }
    });
  }

  it('a result that cannot be written is an error', async () => {
    await lanemq('push unwritten p 1');
    const full = openSync('/dev/full', 'w');
    const { status, stderr } = spawnSync(process.execPath, [brokerMain, 'pop', 'unwritten', '--settle'], {
      env: { ...process.env, ...environment() },
      stdio: ['ignore', full, 'pipe'],
    });
    closeSync(full);
    assert.match(String(stderr), /the output could not be written: ENOSPC/);
    assert.equal(status, 1);
  });

  it("prints the broker's warnings", async () => {
    await lanemq('push late p 1');
    await lanemq('pop late --group g --from new');
    assert.match((await lanemq('pop late --group g --from all')).err, /^warning: group "g" is registered/);
  });

  it('no name or text steers the terminal or forges a line, in a command or in the log', async () => {
    const name = 'x\u001b[2J\u009b2J\u007f\r\nFORGED';
    const assertHarmless = (text: string, place: string) =>
      assert.doesNotMatch(text, /[^\P{Cc}\n]|^FORGED/mu, `${place}: ${JSON.stringify(text)}`);
    const json = JSON.stringify({ [name]: name });
    const shown = async (line: string, input?: string) => {
      const args = line.split(' ').map((word) => (word === 'JSON' ? json : word.replace('NAME', name)));
      const { out, err } = await lanemq(args, input);
      assertHarmless(`${out}\n${err}`, line);
      return out;
    };
    for (let i = 0; i < 3; i++) await shown(`push NAME NAME JSON --id NAME${i} --headers {"k":"\\u009b"}`);
    await shown('push NAME later JSON --delay 1h');
    await shown('set ns NAME JSON --forever');
    const popped = await shown('pop NAME NAME --group NAME --from all');
    assert.equal(JSON.parse(popped).partition, name);
    await shown('ack --status dlq --error NAME', popped);
    await shown('ack', JSON.stringify({ ...JSON.parse(popped), transactionId: name }));
    await shown('pause NAME later --reason NAME');
    await broker.client.request('POST', '/api/v1/ephemeral/push', {
      json: { queue: name, messages: [{ payload: 1 }] },
    });
    const commands = [
      ...['status', 'top', 'queues', 'groups', 'groups NAME', 'lanes NAME', 'why NAME', 'why NAME NAME', 'find x'],
      ...[
        'dead NAME',
        'dead NAME --causes',
        'peek NAME NAME',
        'tail NAME --from beginning --limit 1',
        'due',
        'workers',
      ],
      ...['configure NAME', 'configure NAME NAME=1', 'configure NAME namespace=NAME', 'ephemeral', 'tenants', 'locks'],
      ...['keys ns', 'get ns NAME', 'watch ns NAME --limit 1', 'set ns NAME 1 --forever --expect 0', 'timers NAME'],
      ...['delete NAME', 'delete NAME --yes=NAME2', 'purge NAME', 'redrive NAME --dry-run', 'queues --NAME', 'NAME'],
      ...['seek NAME --group NAME --to beginning', 'peek NAME2 NAME', 'queues --profile NAME', 'token NAME'],
    ];
    for (const command of commands) for (const format of formats) await shown(`${command} -o ${format}`);

    const ack = { transactionId: 't', partitionId: '1', consumerGroup: name, status: name };
    await broker.client.request('POST', '/api/v1/ack', { json: ack });
    const logged = [/an ack of the group/, /audit .*FORGED/];
    await until(async () => logged.every((line) => line.test(broker.output)), 'the log has the names');
    assertHarmless(broker.output, 'the log');
  });
});
