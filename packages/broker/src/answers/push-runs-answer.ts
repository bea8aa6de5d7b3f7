/**
 * The binary answer of a push (`binaryForms.pushed`). Items that were stored one behind the other share one row of it: an answer to 100 messages of
 * one partition has 46 bytes instead of 19,000.
 */
import { asciiBytes, type ByteWriter } from '../codec/mod.ts';
import { type BrokerIdentity, itemStatus, type PushOutcome, shardOf, writeIdBytes } from '../core/mod.ts';

const magic = asciiBytes('LPR1');
const idBytes = 16;

/** Writes the whole answer. False: some items need an answer that only JSON has, and nothing was written. */
export function writePushRuns(writer: ByteWriter, identity: BrokerIdentity, outcome: PushOutcome): boolean {
  const { count, statuses, offsets, stamps, pids, indexes } = outcome;
  if (outcome.dues !== null || outcome.messageIds !== null) return false;
  for (let i = 0; i < count; i++) if (statuses[i] === itemStatus.error) return false;
  writer.raw(magic);
  const runsAt = writer.length;
  writer.number(0, 4);
  const firsts: number[] = [];
  for (let first = 0, next = 0; first < count; first = next) {
    const isBehind = (i: number): boolean =>
      statuses[i] === statuses[first] &&
      offsets[i] === offsets[first] + i - first &&
      indexes[i] === indexes[first] + i - first &&
      stamps[i] === stamps[first] &&
      pids[i] === pids[first];
    next = first + 1;
    while (next < count && isBehind(next)) next++;
    writer.number(next - first, 4);
    writer.byte(statuses[first] === itemStatus.queued ? 0 : 1);
    writer.number(offsets[first], 8);
    writer.ensure(idBytes);
    writeIdBytes(writer.bytes, writer.length, identity, stamps[first], pids[first], indexes[first]);
    writer.length += idBytes;
    firsts.push(first);
  }
  for (const first of firsts) {
    writer.number(stamps[first], 8);
    writer.byte(shardOf(pids[first]));
  }
  const end = writer.length;
  writer.length = runsAt;
  writer.number(firsts.length, 4);
  writer.length = end;
  return true;
}
