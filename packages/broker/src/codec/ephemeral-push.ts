/**
 * Parser of the body of an ephemeral push. The whole body is validated as JSON; payloads stay the client's own bytes. The caller has
 * checked that the body is valid UTF-8.
 */
import { type EphemeralPushBody, limits } from '@lanemq/protocol';
import { DeclaredFields } from './declared-fields.ts';
import { ascii, JsonError, JsonScanner } from './json-scanner.ts';
import { textOf } from './utf8.ts';

export type ScannedEphemeralPush =
  | {
      readonly ok: true;
      /** Values as they were sent, of any type; undefined = missing. */
      readonly queue: unknown;
      readonly partition: unknown;
      /** Payload `i` is body[slices[2i], slices[2i + 1]). */
      readonly slices: readonly number[];
      readonly count: number;
    }
  | { readonly ok: false; readonly message: string };

const bodyNames = new DeclaredFields('an ephemeral push', [
  'queue',
  'partition',
  'messages',
] satisfies (keyof EphemeralPushBody)[]);
const messageNames = new DeclaredFields('a message', [
  'payload',
] satisfies (keyof EphemeralPushBody['messages'][number])[]);
const scanner = new JsonScanner(limits.jsonDepthMax);

/** What is wrong with messages that are JSON. */
class BadMessages extends Error {}

export function scanEphemeralPush(body: Uint8Array): ScannedEphemeralPush {
  scanner.open(body);
  try {
    return readBody();
  } catch (error) {
    if (!(error instanceof JsonError || error instanceof BadMessages)) throw error;
    return { ok: false, message: error.message };
  } finally {
    scanner.close();
  }
}

function readBody(): ScannedEphemeralPush {
  const { bytes } = scanner;
  const start = scanner.space(0);
  if (bytes[start] !== ascii.braceOpen) {
    scanner.finish(scanner.value(start, 0));
    throw new BadMessages('it is not an object');
  }
  const names: unknown[] = [undefined, undefined];
  let slices: number[] | null = null;
  let seen = 0;
  let p = scanner.enter(start, ascii.braceClose);
  while (p >= 0) {
    const name = bodyNames.find(scanner, scanner.openName(p));
    seen = bodyNames.note(seen, name, p);
    const from = scanner.colon(bodyNames.after);
    if (name < 0) bodyNames.admit(scanner, p + 1, from);
    if (name === 2 && bytes[from] === ascii.bracketOpen) {
      slices = [];
      p = readMessages(from, slices);
    } else {
      p = scanner.value(from, 1);
      if (name === 0 || name === 1) names[name] = JSON.parse(textOf(bytes, from, p));
    }
    p = scanner.nextProperty(p);
  }
  scanner.finish(-1 - p);
  if (slices === null) throw new BadMessages('messages must be an array');
  const [queue, partition] = names;
  return { ok: true, queue, partition, slices, count: slices.length / 2 };
}

function readMessages(at: number, into: number[]): number {
  let p = scanner.enter(at, ascii.bracketClose);
  while (p >= 0) {
    const index = into.length / 2;
    if (index === limits.ephemeralBatchMax) {
      throw new BadMessages(`it has more than ${limits.ephemeralBatchMax} messages, the limit ephemeralBatchMax`);
    }
    if (scanner.bytes[p] !== ascii.braceOpen) throw new BadMessages(`messages[${index}] is not an object`);
    p = scanner.nextElement(readMessage(p, into));
    if (into.length / 2 === index) throw new BadMessages(`messages[${index}] has no "payload"`);
  }
  return -1 - p;
}

function readMessage(at: number, into: number[]): number {
  let seen = 0;
  let p = scanner.enter(at, ascii.braceClose);
  while (p >= 0) {
    const name = messageNames.find(scanner, scanner.openName(p));
    seen = messageNames.note(seen, name, p);
    const from = scanner.colon(messageNames.after);
    if (name < 0) messageNames.admit(scanner, p + 1, from);
    p = scanner.value(from, 3);
    if (name === 0) into.push(from, p);
    p = scanner.nextProperty(p);
  }
  return -1 - p;
}
