/** Which streams there are, how far they have come, and deleting one with its state. */

import { LaneError } from '@lanemq/client';
import type { StreamRow } from '@lanemq/protocol';
import { type Call, callCommand, destroyFlags, isWanted, limitFlag } from '../call.ts';
import { age, count } from '../printer.ts';
import { type ExitCode, exitCode } from '../terminal.ts';

/** A stream with the time up to which it has settled everything; null = it has not begun, or its group has another name. */
type Row = StreamRow & { readonly through: string | null };

async function rowOf({ client }: Call, stream: StreamRow): Promise<Row> {
  try {
    const { through, behind } = await client.admin.getGroupProgress(`streams.${stream.name}`, stream.source_queue);
    return { ...stream, through: [through, ...behind.map(({ oldest }) => oldest)].sort()[0] };
  } catch (error) {
    if (error instanceof LaneError && error.code === 'not_found') return { ...stream, through: null };
    throw error;
  }
}

async function remove(call: Call, name: string): Promise<ExitCode> {
  const sentence = `The state of ${name} is lost, and its running instances stop`;
  if (!(await isWanted(call, { sentence, counts: { dryRun: true, name }, name, isGrave: true }))) return exitCode.done;
  const deletion = await call.client.admin.deleteStream(name);
  call.printer.result(deletion, deletion.deleted ? `${name} is deleted` : `there is no stream ${name}`);
  return deletion.deleted ? exitCode.done : exitCode.nothing;
}

export const streams = callCommand({
  name: 'streams',
  topic: 'keys',
  summary: 'List streams and their progress; delete one with its state.',
  flags: [
    { flag: '--after', value: 'stream', meaning: 'Start after this stream (pagination).' },
    { ...limitFlag, meaning: 'Maximum rows: 1 to 1,000. Default 100.' },
    { flag: '--delete', value: 'stream', meaning: 'Delete this stream with its state. Its consumer group stays.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    const deleted = given.text('--delete');
    if (deleted !== undefined) return remove(call, deleted);
    const { queries, next } = await client.admin.listStreams({
      after: given.text('--after'),
      limit: given.number('--limit', 1, 1000) ?? 100,
    });
    const rows: Row[] = [];
    for (const query of queries) rows.push(await rowOf(call, query));
    const more = next === null ? '' : `, and there are more: --after '${next}'`;
    printer.say(rows.length === 0 ? 'there are no streams' : `${count(rows.length, 'stream')}${more}`);
    printer.rows(rows, {
      STREAM: ({ name }: Row) => name,
      READS: ({ source_queue }) => source_queue,
      'PUSHES TO': ({ sink_queue }) => sink_queue ?? '',
      'LATE EVENTS': ({ late_events }) => String(late_events ?? ''),
      'PROCESSED UP TO': ({ through }) => (through === null ? 'not started' : `${age(through)} ago`),
    });
    return exitCode.done;
  },
});
