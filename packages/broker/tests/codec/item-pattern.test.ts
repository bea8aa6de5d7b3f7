/** A batch of nearly identical items must parse to what its items parse to alone, when no pattern is in use. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { startKernel } from '../../src/codec/mod.ts';
import { type AckItems, idText, type PushItems, pushSlice } from '../../src/core/mod.ts';
import { scanAck, scanPush, scanTransaction } from '../../src/http/exchange/scan-body.ts';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { sized } from '../sized.ts';

startKernel();

const identity = { shard: 0, saltHigh: 0x5a, saltLow: 0x1357_9bdf, seedHigh: 1, seedLow: 2 };

/** By field: the JSON texts of its usual values, and of odd ones. */
type Fields = Readonly<Record<string, readonly [usual: readonly string[], odd: readonly string[]]>>;

const names = ['"a"', '"b"', '"ab"', '"abcde"', '"abcdf"', '"Default"', '"é€"'];
const oddNames = ['""', 'null', '"\\u0061"', '"a\\"b"', '"a\\\\"', '"\\ud800"', '7', '"\t"', `"${'x'.repeat(300)}"`];
const nested = (depth: number): string => `${'{"a":'.repeat(depth)}1${'}'.repeat(depth)}`;
const payloads = ['{}', '{"n":1}', '{"a":{"b":[1,"}"]}}', '{ "é" : "\\n" }', '1', '12', '"x"', 'null', '[]', 'true'];
const oddPayloads = [' 1', '{} ', '{"a":01}', '{"a":}', '{"a":"\\x"}', '{"a":1,}', '1e', '', '{"a":1}}', '-'];

const pushFields: Fields = {
  queue: [['"q"'], ['"r"', ...oddNames]],
  partition: [names, [...oddNames, `"${'x'.repeat(70_000)}"`]],
  transactionId: [names, [...oddNames, `"${'x'.repeat(70_000)}"`]],
  payload: [payloads, [...oddPayloads, nested(63), nested(64), nested(65), nested(1001)]],
};
const rarePushFields: Fields = {
  headers: [['{"h":"1"}'], ['null', '{}', '{"h":"2"}']],
  delayMs: [['5'], ['null', '6']],
  traceId: [['"018bcfe5-6800-7000-8000-000000000001"'], ['null']],
  unknown: [['null'], ['1']],
};

const lease = (stampUs: number): string => `"${idText(identity, stampUs, 0, 0)}"`;
const ackFields: Fields = {
  transactionId: [names, oddNames],
  partitionId: [
    ['"1"', '"2"', '"33"'],
    ['"x"', '"\\u0031"', ...oddNames],
  ],
  leaseId: [[lease(1.7e15)], [lease(1.8e15), ...oddNames]],
  status: [['"completed"'], ['"failed"', '"retry"', '"dlq"', '"unheard"', '"f\\u0061iled"', 'null', '""']],
};
const rareAckFields: Fields = {
  error: [['"why"'], ['"a\\nb"', 'null']],
  delayMs: [['5'], ['null', '6']],
  result: [['{"r":1}'], ['null', '2']],
  offset: [['3'], ['4', 'null']],
  suspend: [['true'], ['false']],
  untilEvents: [['1'], ['2']],
  retryLimit: [['2'], ['0']],
};

/** Each item repeats the layout of the one before, with other values, or differs from it in one more respect. */
function drawItems(random: SimulatedRandom, common: Fields, rare: Fields, count: number): string[] {
  const pick = <Value>(values: readonly Value[]): Value => values[random.integer(values.length)];
  const fields = { ...common, ...rare };
  const space = (): string => (random.chance(0.15) ? pick([' ', '\n  ', '\t']) : '');
  const member = (name: string) => {
    const fixed = random.chance(0.1) ? pick(fields[name][1]) : undefined;
    return { name, before: `${space()}"${name}"${space()}:${space()}`, after: space(), fixed };
  };
  const layout = [
    ...Object.keys(common).filter(() => random.chance(0.93)),
    ...Object.keys(rare).filter(() => random.chance(0.06)),
  ].map(member);
  return Array.from({ length: count }, () => {
    if (random.chance(0.02)) return pick(['null', '{}', '1', '[]']);
    if (random.chance(0.15)) layout.splice(random.integer(layout.length), 0, ...layout.splice(-1));
    if (random.chance(0.05)) layout.splice(random.integer(layout.length), 1, member(pick(Object.keys(fields))));
    const members = layout.map(({ name, before, after, fixed }) => {
      return `${before}${random.chance(0.08) ? pick(fields[name][1]) : (fixed ?? pick(fields[name][0]))}${after}`;
    });
    return `{${members.join(',')}}`;
  });
}

const textOf = (bytes: Uint8Array, start: number, end: number): string | null =>
  start < 0 ? null : Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString();

function pushRows({ bytes, slices, count, due, traceIds }: PushItems): object[] {
  return Array.from({ length: count }, (_, item) => {
    const row = slices.subarray(item * pushSlice.stride);
    const starts = ['queueStart', 'partitionStart', 'idStart', 'payloadStart', 'headersStart'] as const;
    const texts = starts.map((start) => textOf(bytes, row[pushSlice[start]], row[pushSlice[start] + 1]));
    return { texts, due: due?.[item] || 0, traceId: traceIds?.[item] };
  });
}

function ackRows(items: AckItems): object[] {
  return Array.from({ length: items.count }, (_, i) => ({
    id: textOf(items.bytes, items.ends[i], items.ends[i + 1]),
    values: [items.pids[i], items.leaseStamps[i], items.statuses[i], items.errors[i]],
    numbers: [items.delaysMs, items.offsetHints, items.suspensions, items.retryLimits].map((each) => each?.[i] ?? -1),
    result: items.results?.[i] ?? null,
  }));
}

interface Form {
  readonly common: Fields;
  readonly rare: Fields;
  wrap(items: readonly string[]): string;
  /** Null = refused. */
  parse(body: Uint8Array): object[] | null;
}

function parseTransaction(body: Uint8Array): object[] | null {
  const scanned = scanTransaction(body, identity);
  if (!scanned.ok) return null;
  const { push, acks } = scanned.items.request;
  return [...(push === null ? [] : pushRows(push)), ...acks.flatMap(({ items }) => ackRows(items))];
}

const push: Form = {
  common: pushFields,
  rare: rarePushFields,
  wrap: (items) => `{"items":[${items.join(',')}]}`,
  parse(body) {
    const scanned = scanPush(body);
    return scanned.ok ? pushRows(scanned.items) : null;
  },
};

const forms: Readonly<Record<string, Form>> = {
  'a push': push,
  'a push in a transaction': {
    ...push,
    // The first item is a list of its own, so the pattern passes from one operation to the next.
    wrap: (items) =>
      `{"operations":[${[items.slice(0, 1), items.slice(1)]
        .filter((list) => list.length > 0)
        .map((list) => `{"type":"push","items":[${list.join(', ')}]}`)}]}`,
    parse: parseTransaction,
  },
  'an ack': {
    common: ackFields,
    rare: rareAckFields,
    wrap: (items) => `{"consumerGroup":"g","acknowledgments":[${items.join(',')}]}`,
    parse(body) {
      const scanned = scanAck(body, identity);
      return scanned.ok ? ackRows(scanned.items) : null;
    },
  },
  'the acks of a transaction': {
    common: { ...ackFields, type: [['"ack"'], ['"\\u0061ck"']] },
    rare: rareAckFields,
    // With two required leases, an ack without a lease is not given that of another.
    wrap: (items) => `{"requiredLeases":[${lease(1e15)},${lease(2e15)}],"operations":[${items.join(',')}]}`,
    parse: parseTransaction,
  },
};

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

for (const [name, { common, rare, wrap, parse }] of Object.entries(forms)) {
  describe(name, () => {
    const parseItems = (items: readonly string[]) => parse(Buffer.from(wrap(items)));

    it('has the items that each would give alone', () => {
      const random = new SimulatedRandom(1);
      let accepted = 0;
      const rounds = sized(600, 30_000);
      for (let round = 0; round < rounds; round++) {
        const drawn = drawItems(random, common, rare, 2 + random.integer(6));
        const good = drawn.filter((item) => parseItems([item]) !== null);
        // A refused item comes last, behind the items whose pattern it might fit.
        for (const items of [good, ...drawn.filter((item) => !good.includes(item)).map((bad) => [...good, bad])]) {
          if (items.length < 2) continue;
          const expected = items === good ? items.flatMap((item) => parseItems([item])) : null;
          assert.deepEqual(parseItems(items), expected, wrap(items).slice(0, 2000));
          if (expected === null) continue;
          assert.ok(isJson(wrap(items)), wrap(items).slice(0, 2000));
          accepted++;
        }
      }
      assert.ok(accepted > rounds / 4, `only ${accepted} batches were valid`);
    });

    it('is refused when it is cut off, although the rest follows in memory', () => {
      const random = new SimulatedRandom(2);
      for (let round = 0; round < sized(8, 400); round++) {
        const body = Buffer.from(wrap(drawItems(random, common, rare, 3)));
        if (body.length > 2000) continue;
        for (let end = 0; end < body.length; end++)
          if (!isJson(body.toString('utf8', 0, end))) assert.equal(parse(body.subarray(0, end)), null);
      }
    });
  });
}

describe('a push that is larger than the memory of the kernel', () => {
  it('has the payloads that were sent, and is refused if one is damaged', () => {
    const random = new SimulatedRandom(3);
    for (let round = 0; round < sized(12, 300); round++) {
      const bytesMax = [200, 5000, 100_000, 400_000][round % 4];
      const sent: string[] = [];
      for (let bytes = 0; bytes < 700_000; bytes += sent.at(-1).length + 200)
        sent.push(`{"text":"${'x'.repeat(random.integer(bytesMax))}","list":[1,{"é":null}]}`);
      const parse = () => push.parse(Buffer.from(push.wrap(sent.map((each) => `{"queue":"q","payload":${each}}`))));
      assert.deepEqual(
        parse().map(({ texts }) => texts[3]),
        sent,
      );
      const damaged = random.integer(sent.length);
      sent[damaged] = sent[damaged].replace('null', 'nul1');
      assert.equal(parse(), null);
    }
  });
});
