/** Parses the bodies of appends. Values keep their JSON text, so that large integers stay exact. */

import { isUtf8 } from 'node:buffer';
import { limits } from '@lanemq/protocol';
import { ascii, fieldAt, JsonError, JsonScanner, textOf } from '../../codec/mod.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import type { LeasedEntries, SentEntry } from './views.ts';

const scanner = new JsonScanner(limits.jsonDepthMax);

/** The position behind the value that was read last. */
let after = 0;
let entriesLeft = 0;

/** Reads the value at `at`. */
type Reader<Value> = (at: number, path: string) => Value;

const raw: Reader<string> = (at) => {
  after = scanner.value(at, 5);
  return textOf(scanner.bytes, at, after);
};

const parsed: Reader<unknown> = (at) => {
  after = scanner.value(at, 5);
  return fieldAt(scanner.bytes, at, after);
};

function object<Fields extends Record<string, unknown>>(
  readers: { readonly [Name in keyof Fields]: Reader<Fields[Name]> },
) {
  return (at: number, path: string): Partial<Fields> => {
    if (scanner.bytes[at] !== ascii.braceOpen) throw new BadBody(`${path || 'the body'} must be a JSON object`);
    const fields: Partial<Fields> = {};
    let next = scanner.enter(at, ascii.braceClose);
    while (next >= 0) {
      const nameEnd = scanner.string(scanner.openName(next));
      const name = fieldAt(scanner.bytes, next, nameEnd) as string;
      if (!Object.hasOwn(readers, name)) throw new BadBody(`${path || 'the body'} has no field ${name.slice(0, 64)}`);
      fields[name as keyof Fields] = readers[name](scanner.colon(nameEnd), path === '' ? name : `${path}.${name}`);
      next = scanner.nextProperty(after);
    }
    after = -1 - next;
    return fields;
  };
}

function list<Item>(read: Reader<Item>, max: number): Reader<Item[]> {
  return (at, path) => {
    if (scanner.bytes[at] !== ascii.bracketOpen) throw new BadBody(`${path} must be an array`);
    const items: Item[] = [];
    let next = scanner.enter(at, ascii.bracketClose);
    while (next >= 0) {
      if (items.length === max) throw new BadBody(`${path} has more than ${max} elements`);
      items.push(read(next, `${path}[${items.length}]`));
      next = scanner.nextElement(after);
    }
    after = -1 - next;
    return items;
  };
}

function required<Item>(items: Item[] | undefined, path: string): Item[] {
  if (items === undefined || items.length === 0)
    throw new BadBody(`${path} must be an array with at least one element`);
  return items;
}

const entryFields = object({ name: parsed, kind: parsed, value: raw });

/** @param kinds the first is the default */
function entries(kinds: readonly SentEntry['kind'][]): Reader<SentEntry[]> {
  return list((at, path) => {
    const { name, kind: sent, value: text = 'null' } = entryFields(at, path);
    const kind = kinds.find((each) => each === (sent ?? kinds[0]));
    if (kind === undefined) throw new BadBody(`${path}.kind must be ${kinds.join(' or ')}`);
    const isText = typeof name === 'string' && name !== '' && !/\p{Surrogate}/u.test(name);
    if (!isText || Buffer.byteLength(name) > limits.logNameBytesMax) {
      throw new BadBody(`${path}.name must be a string of 1 to ${limits.logNameBytesMax} bytes`);
    }
    if (--entriesLeft < 0) throw new BadBody(`a request can append at most ${limits.logAppendEntriesMax} entries`);
    return { kind, name, text };
  }, Number.POSITIVE_INFINITY);
}

const appendFields = object({
  leaseId: parsed,
  partitionId: parsed,
  offset: parsed,
  entries: entries(['checkpoint', 'output', 'event']),
});

const leasedAppend: Reader<LeasedEntries> = (at, path) => {
  const { leaseId, partitionId, offset, entries: sent } = appendFields(at, path);
  if (
    typeof leaseId !== 'string' ||
    typeof partitionId !== 'string' ||
    !/^\d{1,16}$/.test(partitionId) ||
    !Number.isSafeInteger(offset)
  ) {
    throw new BadBody(`${path} needs the leaseId, partitionId and offset of a delivered message`);
  }
  return { leaseId, pid: Number(partitionId), offset: offset as number, entries: required(sent, `${path}.entries`) };
};

const appendsBody = object({ appends: list(leasedAppend, limits.readEntriesMax) });
const eventsBody = object({ entries: entries(['event']) });

function scan<Body>(bytes: Uint8Array, read: Reader<Body>): Body {
  if (!isUtf8(bytes)) throw new BadBody('the body is not UTF-8');
  scanner.open(bytes);
  entriesLeft = limits.logAppendEntriesMax;
  try {
    const body = read(scanner.space(0), '');
    scanner.finish(after);
    return body;
  } catch (error) {
    throw error instanceof JsonError ? new BadBody(error.message) : error;
  } finally {
    scanner.close();
  }
}

export function scanAppends(bytes: Uint8Array): LeasedEntries[] {
  return required(scan(bytes, appendsBody).appends, 'appends');
}

export function scanEvents(bytes: Uint8Array): SentEntry[] {
  return required(scan(bytes, eventsBody).entries, 'entries');
}
