import type { Hasher } from '../codec/mod.ts';
import type { BrokerIdentity } from '../core/mod.ts';
import type { Clock, Random } from '../platform/ports/mod.ts';
import { drawName, type Membership } from '../storage/folder/membership.ts';
import { newGenesis } from '../storage/folder/open-folder.ts';
import { decodeFacts, decodeFrame, encodeFacts, encodeFrame, frameKind, type History } from './frame.ts';

/**
 * The first frame of a log, which begins a new history.
 *
 * @param identity of the shard that the log belongs to; missing = the first shard of new brokers
 */
export function beginHistory(clock: Clock, random: Random, plain: Hasher, identity?: BrokerIdentity): Uint8Array {
  const genesis = newGenesis({ clock, random, ...(identity === undefined ? {} : { identity }) });
  return firstFrame(drawHistory(random), { genesis, sequence: 0, digest: 0 }, plain);
}

/** The first frame of a log that goes on where a data folder ends, and what the folder then says of itself. */
export function continueHistory(
  { sequence, digest }: Pick<History, 'sequence' | 'digest'>,
  random: Random,
  plain: Hasher,
  history: number = drawHistory(random),
): { readonly frame: Uint8Array; readonly membership: Membership } {
  const mark = { place: 1, epoch: 0, number: 1 };
  return {
    frame: firstFrame(history, { genesis: null, sequence, digest }, plain),
    membership: { history, member: drawName(random), genesis: null, mark, owner: null, sequence },
  };
}

/** The history of a first frame that `continueHistory` made for this end of a log; null for any other frame. */
export function historyContinuing(
  end: Pick<History, 'sequence' | 'digest'>,
  bytes: Uint8Array,
  plain: Hasher,
): number | null {
  const continued = continuedEnd(bytes, plain);
  return continued?.sequence === end.sequence && continued.digest === end.digest ? continued.history : null;
}

/** The end of a log for which `continueHistory` made a first frame; null for any other frame. */
export function continuedEnd(
  bytes: Uint8Array,
  plain: Hasher,
): (Pick<History, 'sequence' | 'digest'> & { readonly history: number }) | null {
  const frame = decodeFrame(bytes, plain);
  if (frame.kind !== frameKind.history) return null;
  const { genesis, sequence, digest } = decodeFacts<History>(frame);
  return genesis === null ? { sequence, digest, history: frame.history } : null;
}

function drawHistory(random: Random): number {
  return random.integer(2 ** 24) * 2 ** 24 + random.integer(2 ** 24);
}

function firstFrame(history: number, facts: History, plain: Hasher): Uint8Array {
  return encodeFrame({ kind: frameKind.history, history, epoch: 0, number: 0, body: encodeFacts(facts) }, plain);
}
