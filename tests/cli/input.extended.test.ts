/** The CLI with files and values as people write them. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import type { Tools } from '../../packages/broker/src/cli/command.ts';
import type * as cli from '../../packages/broker/src/cli/run.ts';
import type * as config from '../../packages/broker/src/platform/config/mod.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { isOverTls } from '../support/transport.ts';

const { run } = await brokerModule<typeof cli>('cli/run.js');
const { decodeLines } = await brokerModule<typeof config>('platform/config/mod.js');
const withoutBash = spawnSync('bash', ['-c', ':']).status !== 0;

describe('command-line input', { skip: isOverTls }, () => {
  let broker: BrokerProcess;
  let home: string;

  before(async () => {
    broker = await BrokerProcess.pooled();
    home = await mkdtemp(join(tmpdir(), 'lanemq-home-'));
  });
  after(async () => {
    await broker.dispose();
    await rm(home, { recursive: true });
  });

  async function lanemq(args: string | readonly string[], input: string | Buffer = '') {
    const [out, err]: string[][] = [[], []];
    const lines = decodeLines(Readable.from([Buffer.from(input)]));
    const terminal = {
      out: (text: string) => out.push(text),
      err: (text: string) => err.push(text),
      columns: null,
      ask: null,
      lines,
    };
    const env = { LANEMQ_URL: broker.url, XDG_CONFIG_HOME: home };
    const code = await run(typeof args === 'string' ? args.split(' ') : args, env, terminal, {} as Tools);
    return { code, out, err: err.join('\n') };
  }

  const files = {
    bom: ['\ufeff{"a":1}\r\n \r\n', '{"a":1}'],
    pretty: ['{\n  "a": [\n    "}\\"",\n\n    1\n  ]\n}\n', '{"a":["}\\"",1]}'],
    u2028: ['{"t":"a\u2028b"}\n', '{"t":"a\u2028b"}'],
    int64: ['{"id":1234567890123456789,"p":19.90}', '{"id":1234567890123456789,"p":19.90}'],
  };
  for (const [name, [input, stored]] of Object.entries(files)) {
    it(`pushes a ${name} file as one message`, async () => {
      assert.equal((await lanemq(`push files ${name}`, input)).err, '');
      const { out } = await lanemq(`peek files ${name}`);
      assert.equal(out.length, 1);
      assert.ok(out[0].includes(`"data":${stored}`), out[0]);
    });
  }

  it('sets a value with every digit', async () => {
    await lanemq('set ns big 1234567890123456789 --ttl 1h30m');
    assert.match((await lanemq('get ns big')).out[0], /"value":1234567890123456789/);
  });

  it('shows a filtered group with its own offsets, and names the position of an invalid filter', async () => {
    await lanemq('push scores a', '1\n9');
    const popped = await lanemq('pop scores --group high --where data>5 --from all');
    assert.match((await lanemq('groups scores -o table')).out[1], /^high .* data > 5$/);
    assert.match((await lanemq('why scores a -o table')).out.join(), /count only matches of data > 5/);
    const peeked = (await lanemq('peek scores a --group high')).out.map((line) => JSON.parse(line));
    assert.deepEqual(
      peeked.map(({ offset, data }) => [offset, data]),
      [[0, 9]],
    );
    assert.deepEqual((await lanemq('link best b --ack -o table', popped.out[0])).out, [
      '1 message linked to best, 0 duplicates',
    ]);
    assert.match((await lanemq('peek best b')).out[0], /"data":9/);
    assert.match((await lanemq('why scores a')).out[0], /"verdict":"caught_up"/);
    assert.match((await lanemq('delete scores --group high')).err, /filter and dead letters are deleted/);
    for (const command of ['pop scores --group high --where data>x', 'configure top from=scores where=data>x']) {
      const { code, err } = await lanemq(command);
      assert.equal(code, 2);
      assert.match(err, /invalid filter at position 5/);
    }
    assert.match((await lanemq(['pop', 'scores', '--group', 'other', '--where', ''])).err, /invalid filter|--where/);
  });

  it('configures a reading queue with several sources, which only --force deletes', async () => {
    for (const name of ['east', 'west']) await lanemq(`push ${name} a`, '1');
    const { out } = await lanemq('configure both from=east from=west where=data=1 -o table');
    assert.deepEqual(out.slice(0, 2), ['reads east where data = 1', 'reads west where data = 1']);
    assert.match((await lanemq('queues -o table')).out.join('\n'), /^both .* east, west$/m);
    assert.match((await lanemq('delete east')).err, /also disappear from both/);
    assert.match((await lanemq('delete east --yes')).err, /--force/);
    assert.equal((await lanemq('delete east --yes --force')).code, 0);
    await lanemq('configure both from=');
    assert.equal((await lanemq('push both a', '1')).code, 0);
  });

  it('names the line of bad input', async () => {
    assert.match((await lanemq('push bad a', Buffer.from('1\n"ü"', 'latin1'))).err, /line 2: invalid UTF-8/);
    for (const input of ['1\n{"a":1\n{"a":2}\n', '1\n007', '1\n[1,'])
      assert.match((await lanemq('push bad a', input)).err, /line 2: invalid JSON/);
    assert.equal((await lanemq('peek bad a')).code, 5);
  });

  it('resumes a failed import without gaps or duplicates', async () => {
    const good = '1\n'.repeat(1500);
    const { code, err } = await lanemq('push import a --id x', `${good}oops\n2\n`);
    assert.equal(code, 2);
    assert.match(err, /1,500 messages stored.*--from-line 1501\n.*line 1501: invalid JSON/);
    const { out } = await lanemq('push import a --id x --from-line 1501', `${good}"oops"\n2\n`);
    const rows = out.map((line) => JSON.parse(line)).map((row) => `${row.transaction_id} ${row.offset} ${row.status}`);
    assert.deepEqual(rows, ['x#item-1500 1500 queued', 'x#item-1501 1501 queued']);
  });

  for (const flag of ['--max-entry-bytes', '--max-body-bytes'])
    it(`splits an import under a low ${flag}, and stops at a message that is too large by itself`, async (t) => {
      const small = await BrokerProcess.pooled({ args: [flag, '4KiB'] });
      t.after(() => small.dispose());
      const input = (size: number) =>
        [1500, 1500, 1500, 1500, size, 1].map((each, n) => `[${n},"${'x'.repeat(each)}"]`).join('\n');
      assert.match(
        (await lanemq(`push q a --url ${small.url}`, input(5000))).err,
        /4 messages stored.*--from-line 5\n/,
      );
      assert.equal((await lanemq(`push q a --url ${small.url} --from-line 5`, input(1))).code, 0);
      assert.equal((await small.client.pop('q', { batch: 9 })).map(({ data }) => Object(data)[0]).join(''), '012345');
    });

  it('shows the progress of a large import', async () => {
    const { out, err } = await lanemq('push large a -o table', '1\n'.repeat(10_001));
    assert.deepEqual([out, err], [['10,001 messages stored'], 'lanemq push: 10,000 messages stored so far']);
  });

  it('accepts a BOM on an HTTP body', async () => {
    const post = (path: string, body: object) =>
      broker.client.request('POST', `/api/v1/${path}`, { bytes: `\ufeff${JSON.stringify(body)}` });
    for (const [queue, options] of Object.entries({ plain: {}, spread: { spread: true } })) {
      assert.equal((await post('configure', { queue, options })).status, 200);
      const payloads = ['small', 'x'.repeat(2_000_000)];
      for (const payload of payloads)
        assert.equal((await post('push', { items: [{ queue, partition: 'a', payload }] })).status, 201);
      const { out } = await lanemq(`pop ${queue} a --limit 2`);
      assert.deepEqual(
        out.map((line, i) => JSON.parse(line).data === payloads[i]),
        [true, true],
      );
    }
  });

  it('never skips a variable of node --env-file', async () => {
    const path = join(home, 'env');
    for (const [text, encoding, expected] of [
      ['', 'utf8', /LANEMQ_AUTH is "typo"/],
      ['# comment\r\n', 'utf8', /LANEMQ_AUTH is "typo"/],
      ['', 'utf16le', /is UTF-16LE/],
    ] as const) {
      await writeFile(path, `\ufeff${text}LANEMQ_AUTH=typo\r\n`, encoding);
      const { stderr } = spawnSync(process.execPath, [`--env-file=${path}`, brokerMain, 'serve', '--port=none'], {
        env: {},
      });
      assert.match(String(stderr), expected);
    }
  });

  it('loads a setting of node --env-file or names its line, whatever precedes it', async () => {
    const path = join(home, 'env');
    const loaded = /LANEMQ_AUTH is "typo"/;
    const named = /LANEMQ_AUTH is "typo"|line \d: (--env-file did not load LANEMQ_AUTH|LANEMQ_AUTH is set twice)/;
    for (const [text, expected] of [
      ...['  # comment\n', '\t# comment\r\n', ' \n', '\t', 'export  ', 'words\n'].map(
        (each) => [each, loaded] as const,
      ),
      ...['=x\n', 'B=2\r', 'B="open\n', 'set ', 'LANEMQ_AUTH=off\n  # on:\n'].map((each) => [each, named] as const),
    ]) {
      await writeFile(path, `A=1\n${text}LANEMQ_AUTH=typo\nC="3"\n`);
      const { stderr } = spawnSync(process.execPath, [`--env-file=${path}`, brokerMain, 'serve', '--port=none'], {
        env: {},
      });
      assert.match(String(stderr), expected, JSON.stringify(text));
    }
  });

  it('refuses bad dates, and prints the instant of a date without a zone', async () => {
    const client = new LaneClient({ url: broker.url, handleSignals: false });
    for (const date of ['2127-02-30', '04/03/2127']) {
      assert.match((await lanemq(`set ns k 1 --until ${date}`)).err, /must be a valid ISO time/);
      await assert.rejects(client.kv.put('ns', 'k', 1, { until: date }), /until must be .*ISO/);
    }
    await client.close();
    assert.equal(
      (await lanemq('dead files --to 2020-03-04')).err,
      '--to 2020-03-04 has no time zone: using 2020-03-04T00:00:00.000Z',
    );
    assert.equal((await lanemq('dead files --to 2020-03-04T10:00+0100')).err, '');
  });

  it('refuses what it would misread, and says what to write', async () => {
    await lanemq('push misread a 1');
    for (const [args, expected] of [
      ['pop misread --group g --from yesterday', /--from must be all or new/],
      ['pop misread --group g', /--from all, or --from new/],
      ['pop misread --from new', /--from needs --group/],
      ['due misread --move a --to 1800000000', /must be a valid ISO time/],
      [['due', 'misread', '--move', 'a', '--to', 'Mar 4 2127 09:00 CST'], /ambiguous time zone CST: give an offset/],
      ['due misread --to 1h', /--to needs --move/],
      ['dead misread --causes --error x', /--causes cannot be combined with --error/],
      ['configure misread encryption=true', /there is no option encryption/],
      ['configure misread retentionEnabled=on', /removes nothing by itself/],
    ] as const) {
      const { code, err } = await lanemq(args);
      assert.match(err, expected);
      assert.equal(code, 2, err);
    }
    assert.equal((await lanemq('pop misread --from all')).code, 0);
  });

  it('configures with units, and shows the values in effect', async () => {
    const { out } = await lanemq('configure q retentionSeconds=7d retentionEnabled=ON retryDelay=2s');
    const { ttl, retryLimit, retentionSeconds, retryDelay } = JSON.parse(out[0]).effective;
    assert.deepEqual([ttl, retryLimit, retentionSeconds, retryDelay], [0, 20, 604_800, 2000]);
    assert.match((await lanemq('configure q -o table')).out.join('\n'), /retryLimit +20 +3 with .*\nttl +0 +no TTL/s);
    assert.match(
      (await lanemq('configure q ttl=2h retryLimit=5 -o table')).out.join('\n'),
      /retryLimit +5 .*\nttl +7200/s,
    );
    assert.equal((await lanemq('configure q retryLimit=1h')).code, 2);
  });

  it('finds dead letters by each printed cause', async () => {
    const statuses = ['HTTP 410 for order 1', 'HTTP 500 for order 2'];
    for (const error of [
      ...statuses,
      'order 17 failed',
      'order 18 failed badly',
      'two\nlines',
      'timeout',
      'timeout after charge was made\n    at pay (file:///app/pay.js:7:1)',
      `${'y'.repeat(119)}😀`,
      `code 5 ${'x'.repeat(200)}`,
    ]) {
      await lanemq('push failing a 1 --text=off');
      const { out } = await lanemq('pop failing -o json');
      assert.equal((await lanemq(['ack', '--status=dlq', '--error', error], out[0])).code, 0);
    }
    const rows = (await lanemq('dead failing --causes=True -o table')).out.slice(2);
    assert.equal(rows.length, 9);
    assert.match(rows.join(), /HTTP 410 for order <n>/);
    for (const row of rows) {
      const { out } = await lanemq(['dead', 'failing', '--cause', row.replace(/^ *1 +/, '')]);
      assert.deepEqual(
        out.map((line) => JSON.parse(line).data),
        [1],
        row,
      );
    }
    assert.match((await lanemq('dead failing --causes --limit 8 -o table')).out.join(), /there are more causes/);
    assert.equal((await lanemq(['dead', 'failing', '--error', 'order <n> failed'])).out.length, 1);
    assert.deepEqual((await lanemq('purge failing --cause timeout --yes')).out, ['{"deleted":1}']);
  });

  it('never prints the password of a URL', async () => {
    for (const password of ['hunter2', 'hunter2,hunter2', 'hunter2 x', 'hunter2/x']) {
      const url = broker.url.replace('//', `//user:${password}@`);
      for (const args of [['status'], ['queues'], ['profile', 'save', 'p']]) {
        for (const each of [url, url.replace('http://', '')])
          assert.doesNotMatch(JSON.stringify(await lanemq([...args, '--url', each])), /hunter2/);
      }
    }
  });

  it('reads profiles saved as UTF-16, and names an unreadable file', async () => {
    await mkdir(join(home, 'lanemq'), { recursive: true });
    const profiles = { saved: { url: broker.url, token: null } };
    await writeFile(join(home, 'lanemq/config.json'), `\ufeff${JSON.stringify({ profiles })}`, 'utf16le');
    assert.equal((await lanemq('queues --profile saved')).code, 0);
    await rm(join(home, 'lanemq/config.json'));
    await mkdir(join(home, 'lanemq/config.json'));
    assert.match((await lanemq('queues')).err, /cannot read .*config.json: EISDIR/);
    await rm(join(home, 'lanemq'), { recursive: true });
  });

  it('completes names so that Bash reads them literally', { skip: withoutBash }, async () => {
    const plain = 'u:plain';
    const names = [plain, 'u:$(echo x)', 'u:`echo x`', "u:it's", 'u:a b;*', 'u:"{a,b}\\'];
    for (const name of [...names, 'u:\u001b']) await lanemq(['push', '--', 'names', name, '1']);
    const complete = async (word: string, ...rest: string[]) => {
      let found: string[] = [];
      // Completion gives up on a slow broker.
      await until(async () => {
        found = (await lanemq(['completion', 'candidates', `lanemq peek names ${word}`, ...rest])).out;
        return found.length > 0;
      }, 'completions');
      return found[0].split('\n').sort();
    };
    const words = (await complete('u:', 'bash', '')).map((ending) => `u:${ending}`).join(' ');
    const { stdout } = spawnSync('bash', ['-c', `printf '%s\\n' ${words}`], { cwd: home });
    assert.deepEqual(String(stdout).trimEnd().split('\n').sort(), names.sort());
    assert.deepEqual(await complete('"u', 'bash', 'u'), ['u:a b;*', "u:it's", plain]);
    assert.deepEqual(await complete('u', 'zsh'), names);
  });
});
