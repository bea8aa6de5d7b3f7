/** `lanemq inspect` and `lanemq verify`: read a data folder without a broker, and without writing to it. */

import { oneLine } from '../platform/config/mod.ts';
import type { WithShards } from '../storage/backup/shard-folders.ts';
import type { LogReport } from '../storage/offline.ts';
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import { type ExitCode, exitCode, failureText, type Terminal } from './terminal.ts';

/** Result of `verify`. */
export interface FolderReport {
  readonly log: LogReport;
  /**
   * Problems apart from damage of the log, one sentence each: state that breaks its rules, snapshots that do not fit.
   */
  readonly problems: readonly string[];
  /** Hash of the state that replaying the log gives: equal for equal states. */
  readonly stateHash: string;
}

export type InspectFolder = (folder: string) => Promise<WithShards<LogReport>>;
export type VerifyFolder = (
  folder: string,
  tierUrl?: string,
) => Promise<WithShards<FolderReport> & { readonly missingShards?: readonly number[] }>;

export const inspectFlags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory. Its broker may be running.' },
  { flag: '--json', meaning: 'Print one JSON object.' },
];

export const verifyFlags: readonly FlagFacts[] = [
  {
    flag: '--data',
    value: 'folder',
    required: true,
    meaning: 'The data directory, or a backup. No broker should be writing to it.',
  },
  { flag: '--tier-url', value: 'url', meaning: 'Also download and check the objects in this bucket.' },
];

function time(us: number): string {
  return us === 0 ? '-' : new Date(us / 1000).toISOString();
}

type RecordNames = ReadonlyMap<number, string>;

/** Loaded when it is needed: most commands do without the codec, and start in half the time. */
async function loadRecordNames(): Promise<RecordNames> {
  return (await import('../codec/mod.ts')).recordNames;
}

function recordsText(report: LogReport, recordNames: RecordNames): string {
  const parts = [...report.recordsByType].sort(([a], [b]) => a - b);
  return parts.map(([type, count]) => `${count} ${recordNames.get(type) ?? `of type ${type}`}`).join(', ');
}

function summary(report: LogReport, recordNames: RecordNames): string[] {
  const lines = [
    `${report.segments.length} segments, ${report.entries} entries of ${report.entryBytes} bytes, ` +
      `last sequence ${report.lastSequence}, tail ${report.tail}`,
    `records: ${recordsText(report, recordNames) || 'none'}`,
    report.cleanlyClosed ? 'closed cleanly' : 'not closed cleanly, or still open',
  ];
  if (report.unfinishedBytes > 0) {
    lines.push(`${report.unfinishedBytes} bytes of an unfinished write at the end; the next start cuts them off`);
  }
  return lines;
}

function segmentLines(report: LogReport): string[] {
  return report.segments.map((segment) =>
    segment.packedBytes !== null
      ? `${segment.path}  ${segment.isTiered ? 'tiered  the messages are in the bucket; ' : 'packed  '}${segment.packedBytes} bytes are left of address ${segment.base} to ${segment.end}`
      : `${segment.path}  ${segment.sealed ? 'sealed' : 'open  '}  ${segment.entries} entries, ${segment.records} records, ` +
        `${segment.entryBytes} bytes, sequence ${segment.firstSequence} to ${segment.lastSequence}, ` +
        `${time(segment.firstStampUs)} to ${time(segment.lastStampUs)}`,
  );
}

function damageLines(report: LogReport): string[] {
  return report.damage.map(({ segment, address, reason }) => `DAMAGE in ${segment} at address ${address}: ${reason}`);
}

/** The report on the first shard, and those on the others, each with a heading if there are several. */
function* eachShard<Report>(report: WithShards<Report>): Iterable<{ readonly heading: string[]; readonly of: Report }> {
  const { shards = [] } = report;
  yield { heading: shards.length === 0 ? [] : ['shard 0'], of: report };
  for (const each of shards) yield { heading: [`shard ${each.shard}`], of: each };
}

/** Prints the contents of the log, damaged or not; exit code 1 when it is damaged. */
export async function inspect(
  args: readonly string[],
  terminal: Terminal,
  inspectFolder: InspectFolder,
): Promise<ExitCode> {
  const flags = readFlags(args, inspectFlags);
  if (!flags.ok) return usage('inspect', flags.errors, terminal);
  let report: WithShards<LogReport>;
  try {
    report = await inspectFolder(flags.values.get('--data') ?? '');
  } catch (error) {
    terminal.err(`lanemq inspect: ${failureText(error)}`);
    return exitCode.failed;
  }
  const recordNames = await loadRecordNames();
  const shards = [...eachShard(report)];
  if (flags.values.has('--json')) {
    const named = ({ recordsByType }: LogReport) => ({
      recordsByType: Object.fromEntries(
        [...recordsByType].map(([type, count]) => [recordNames.get(type) ?? String(type), count]),
      ),
    });
    const others =
      report.shards === undefined ? {} : { shards: report.shards.map((each) => ({ ...each, ...named(each) })) };
    terminal.out(JSON.stringify({ ...report, ...named(report), ...others }));
  } else {
    for (const { heading, of } of shards)
      for (const line of [...heading, ...segmentLines(of), ...summary(of, recordNames), ...damageLines(of)])
        terminal.out(line);
  }
  return shards.every(({ of }) => of.damage.length === 0) ? exitCode.done : exitCode.failed;
}

/** Checks everything that can be checked and prints all problems; exit code 1 when there are any. */
export async function verify(
  args: readonly string[],
  terminal: Terminal,
  verifyFolder: VerifyFolder,
): Promise<ExitCode> {
  const flags = readFlags(args, verifyFlags);
  if (!flags.ok) return usage('verify', flags.errors, terminal);
  let report: Awaited<ReturnType<VerifyFolder>>;
  try {
    report = await verifyFolder(flags.values.get('--data') ?? '', flags.values.get('--tier-url'));
  } catch (error) {
    terminal.err(`lanemq verify: ${failureText(error)}`);
    return exitCode.failed;
  }
  const recordNames = await loadRecordNames();
  let found = 0;
  for (const { heading, of } of eachShard(report)) {
    for (const line of [...heading, ...summary(of.log, recordNames)]) terminal.out(line);
    const objects = of.log.segments.filter(({ isTiered }) => isTiered).length;
    const verdict = flags.values.has('--tier-url') ? 'checked' : 'not checked without --tier-url';
    if (objects > 0) terminal.out(`objects in the bucket: ${objects}, ${verdict}`);
    terminal.out(`state hash ${of.stateHash}`);
    const wrong = [...damageLines(of.log), ...of.problems.map((problem) => `PROBLEM: ${problem}`)];
    for (const line of wrong) terminal.err(oneLine([...heading, line].join(': ')));
    found += wrong.length;
  }
  if (found > 0) terminal.out('`lanemq repair --data FOLDER` shows what can be salvaged');
  const { missingShards } = report;
  if (missingShards !== undefined) terminal.out(`missing shards: ${missingShards.join(', ')}`);
  const sound = missingShards === undefined ? 'nothing is wrong' : 'the other shards are intact';
  terminal.out(found === 0 ? sound : `problems found: ${found}`);
  return found === 0 ? exitCode.done : exitCode.failed;
}
