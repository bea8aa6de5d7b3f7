/** `lanemq repair`: reports what a damaged data directory has lost, and writes a sound one with the rest. */
import type { RepairReport, ShardRepair } from '../storage/backup/repair.ts';
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import type { Command } from './command.ts';
import { exitCode, failureText } from './terminal.ts';

const flags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'The damaged data directory. Stop its broker first.' },
  { flag: '--to', value: 'folder', meaning: 'A new or empty directory for the result. Default: a dry run.' },
  { flag: '--tier-url', value: 'url', meaning: 'The bucket of a tiered directory. All its objects are read.' },
  { flag: '--json', meaning: 'Print the report as JSON.' },
];

function* shardLines({ damage, corrected, droppedTail, lost, notes }: ShardRepair): Generator<string> {
  for (const text of damage) yield `damaged: ${text}`;
  for (const address of corrected) yield `corrected: the byte at address ${address}, confirmed by its checksum`;
  if (droppedTail !== null) {
    const { firstSequence, lastSequence, afterUs, records, unreadableEntries } = droppedTail;
    const counts = Object.entries(records).map(([name, count]) => `${count} ${name}`);
    yield `lost: every change after ${new Date(afterUs / 1000).toISOString()} (log entries ${firstSequence} to ${lastSequence}); messages acked since then are delivered again`;
    yield `lost: the records of these entries: ${counts.join(', ') || 'none is readable'}`;
    yield `note: ${unreadableEntries} of these entries cannot be read, and may have held more than is listed`;
  }
  for (const { tenant, queue, partition, group, partitionId, firstOffset, lastOffset } of lost.messages) {
    const place =
      queue === null
        ? `the partition with id ${partitionId}`
        : `queue ${JSON.stringify(queue)}, partition ${JSON.stringify(partition)} (tenant ${tenant ?? 'unknown'})`;
    const owner = group === undefined ? '' : `filtered group ${JSON.stringify(group)} in `;
    yield `lost: offsets ${firstOffset} to ${lastOffset} of ${owner}${place}`;
  }
  for (const text of lost.other) yield `lost: ${text}`;
  for (const text of notes) yield `note: ${text}`;
  const count = lost.messages.reduce((sum, { firstOffset, lastOffset }) => sum + lastOffset - firstOffset + 1, 0);
  if (droppedTail === null && count + lost.other.length === 0) yield 'nothing is lost';
  else yield `lost messages: ${droppedTail === null ? '' : 'at least '}${count}`;
}

function* reportLines(
  { shards, isClusterMember, missingShards, hasUncheckedObjects }: RepairReport,
  target: string | undefined,
): Generator<string> {
  if (missingShards !== undefined)
    yield `Missing shards, which a repair cannot bring back: ${missingShards.join(', ')}`;
  if (shards.length === 0) {
    yield 'Nothing is damaged, and nothing was written.';
    if (hasUncheckedObjects) yield 'The objects in the bucket were not checked: add --tier-url.';
    return;
  }
  for (const each of shards) {
    yield `shard ${each.shard}`;
    for (const line of shardLines(each)) yield `  ${line}`;
  }
  if (isClusterMember) {
    yield 'A repaired directory cannot rejoin its cluster. If another member is healthy, start this broker on an empty directory instead: it copies from that member and loses nothing.';
  }
  const next =
    missingShards === undefined
      ? `Start the broker with --data ${target}, then take a backup.`
      : 'Back it up, and restore that backup together with those of the other members.';
  yield target === undefined
    ? 'Dry run: nothing was written. Add --to NEW_DIRECTORY to write the repaired directory.'
    : `${target} is repaired and verified; the original is unchanged. ${next}`;
}

export const repairCommand: Command = {
  name: 'repair',
  topic: 'data folder',
  summary: 'Report what a damaged data directory has lost, and salvage the rest.',
  details: 'A dry run unless --to is given; it exits with 1 when there is damage. The original is never changed.',
  operands: [],
  flags,
  run: async ({ args, terminal, tools }) => {
    const read = readFlags(args, flags);
    if (!read.ok) return usage('repair', read.errors, terminal);
    const target = read.values.get('--to');
    try {
      const report = await tools.repairFolder(read.values.get('--data') ?? '', target, read.values.get('--tier-url'));
      for (const line of read.values.has('--json') ? [JSON.stringify(report)] : reportLines(report, target))
        terminal.out(line);
      return target === undefined && report.shards.length > 0 ? exitCode.failed : exitCode.done;
    } catch (error) {
      terminal.err(`lanemq repair: ${failureText(error)}`);
      return exitCode.failed;
    }
  },
};
