/** Warnings for people that accompany the answer of a pop. */
import { counted } from '@lanemq/protocol';
import type { PopNotes } from '../core/mod.ts';
import { givenUpText } from '../engine/mod.ts';
import type { Times } from './iso-time.ts';

/** Most given-up messages that one answer describes; the others are only counted. */
const givenUpToldMax = 2;

/** @param namesStart the request says where a new group starts */
export function popWarnings(group: string, notes: PopNotes, namesStart: boolean, times: Times): string[] {
  const { givenUp, passedOver, leftOut, expiredIn } = notes;
  const texts = givenUp.slice(0, givenUpToldMax).map(givenUpText);
  if (givenUp.length > texts.length)
    texts.push(`${counted(givenUp.length - texts.length, 'more message')} exhausted all retries`);
  if (passedOver !== null && namesStart) {
    texts.push(
      `group ${JSON.stringify(group)} is registered on queue ${JSON.stringify(passedOver.queue)} since ` +
        `${times.text(passedOver.registeredUs)} and begins with what was pushed from ` +
        `${times.text(passedOver.sinceUs)} on: subscriptionMode and subscriptionFrom apply only to new groups. ` +
        'Seek this one to the beginning ({"toBeginning":true}) to consume earlier messages',
    );
  }
  if (leftOut !== null) texts.push(`nothing of queue ${JSON.stringify(leftOut.queue)} is delivered: ${leftOut.why}`);
  if (expiredIn !== undefined) {
    texts.push(
      `group ${JSON.stringify(group)} may have missed messages of queue ${JSON.stringify(expiredIn.queue)}: retention has ` +
        `deleted some in partition ${JSON.stringify(expiredIn.partition)}, which the group had not popped before. ` +
        'Seek the group on the whole queue to make retention wait for it in every partition',
    );
  }
  return texts;
}
