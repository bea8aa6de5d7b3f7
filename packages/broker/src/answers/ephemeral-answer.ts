/** Answers about ephemeral queues: ids, popped messages, and events for followers. */
import { asciiBytes, type ByteWriter } from '../codec/mod.ts';
import {
  allParts,
  type EphemeralDelivered,
  type EphemeralPlace,
  type FollowedBatch,
  partOfSequence,
  sequencesPerPart,
} from '../engine/mod.ts';

const queueIs = asciiBytes('{"queue":');
const messagesAre = asciiBytes(',"messages":[');
const idIs = asciiBytes('{"id":"');
const quotePartitionIs = asciiBytes('","partition":');
const attemptsAre = asciiBytes(',"attempts":');
const payloadIs = asciiBytes(',"payload":');
const end = asciiBytes(']}');
const eventIdIs = asciiBytes('id: ');
const dataIsPartition = asciiBytes('\ndata: {"partition":');
const endOfEvent = asciiBytes('}\n\n');
const comma = 44;
const closeBrace = 125;
const lineFeed = 10;
const carriageReturn = 13;
const space = 32;

const idForm = /^e:([0-9a-z]{1,16}):([1-9]\d{0,15}|0)$/;
/** A further place in an event ID: incarnation, part, and sequence within the part's range. */
const furtherForm = /^([0-9a-z]{1,16})\.(\d)\.(\d{1,15})$/;

/** The id of the message at a place, or of the place itself. */
export function ephemeralId({ incarnation, sequence }: EphemeralPlace): string {
  return `e:${incarnation}:${sequence}`;
}

/** The place that an id names; undefined when the text is none. */
export function ephemeralPlace(id: string): EphemeralPlace | undefined {
  const [, incarnation, digits] = idForm.exec(id) ?? [];
  return incarnation === undefined ? undefined : { incarnation, sequence: Number(digits) };
}

function furtherPlace({ incarnation, sequence }: EphemeralPlace): string {
  return `~${incarnation}.${partOfSequence(sequence)}.${sequence % sequencesPerPart}`;
}

/** The ID of an event: a message ID, followed by the follower's places in the other parts of a split queue. */
export function eventId(places: readonly EphemeralPlace[]): string {
  return places.map((place, i) => (i === 0 ? ephemeralId(place) : furtherPlace(place))).join('');
}

/** Undefined when the text is no event ID. */
export function eventPlaces(id: string): EphemeralPlace[] | undefined {
  const [first, ...further] = id.split('~', allParts.length);
  const places = [ephemeralPlace(first)];
  for (const text of further) {
    const [, incarnation, part, digits] = furtherForm.exec(text) ?? [];
    places.push(incarnation ? { incarnation, sequence: Number(part) * sequencesPerPart + Number(digits) } : undefined);
  }
  return places.every((place) => place !== undefined) ? places : undefined;
}

/** @param firstAttempt the `attempts` of a first delivery */
export function writeEphemeralPop(
  writer: ByteWriter,
  queue: string,
  { incarnation, messages }: EphemeralDelivered,
  firstAttempt = 0,
): void {
  writer.raw(queueIs);
  writer.jsonText(queue);
  writer.raw(messagesAre);
  for (const [i, { sequence, partition, attempts, bytes, start, end: payloadEnd }] of messages.entries()) {
    if (i > 0) writer.byte(comma);
    writer.raw(idIs);
    writer.text(ephemeralId({ incarnation: messages[i].incarnation ?? incarnation, sequence }));
    writer.raw(quotePartitionIs);
    writer.jsonText(partition);
    writer.raw(attemptsAre);
    writer.integer(firstAttempt + attempts);
    writer.raw(payloadIs);
    writer.copy(bytes, start, payloadEnd);
    writer.byte(closeBrace);
  }
  writer.raw(end);
}

/** Makes one line of the JSON text written since `from`. Its line breaks are white space: in strings they are escaped. */
export function joinLines({ bytes, length }: ByteWriter, from: number): void {
  const text = bytes.subarray(from, length);
  for (const lineBreak of [lineFeed, carriageReturn]) {
    for (let at = text.indexOf(lineBreak); at >= 0; at = text.indexOf(lineBreak, at + 1)) text[at] = space;
  }
}

export function writeMissedEvent(writer: ByteWriter, reason: string): void {
  writer.text(`event: missed\ndata: {"reason":"${reason}"}\n\n`);
}

/** Writes a batch as server-sent events. */
export function writeFollowedBatch(writer: ByteWriter, { incarnation, missed, messages, places }: FollowedBatch): void {
  if (missed !== null) writeMissedEvent(writer, missed);
  const further = new Map(places?.before.map((place) => [partOfSequence(place.sequence), furtherPlace(place)]));
  for (const { incarnation: own = incarnation, sequence, partition, bytes, start, end: payloadEnd } of messages) {
    writer.raw(eventIdIs);
    writer.text(ephemeralId({ incarnation: own, sequence }));
    if (places !== undefined) {
      const ownPart = partOfSequence(sequence);
      for (const [part, text] of further) if (part !== ownPart) writer.text(text);
      further.set(ownPart, furtherPlace({ incarnation: own, sequence }));
    }
    writer.raw(dataIsPartition);
    writer.jsonText(partition);
    writer.raw(payloadIs);
    const payloadAt = writer.length;
    writer.copy(bytes, start, payloadEnd);
    joinLines(writer, payloadAt);
    writer.raw(endOfEvent);
  }
  // The places also move without messages, as when a part begins.
  if (places !== undefined) writer.text(`id: ${eventId(places.after)}\n\n`);
}
