/** The jobs that have gathered a job. */
import { type ListedJob, type LogPage, splitEntryName } from '@lanemq/protocol';

/**
 * A header names a job's first parent. Those that share it later name themselves in its log.
 * @param readEvents reads a page of the events in the job's log
 */
export async function parentsOf(
  { headers, log }: Partial<Pick<ListedJob, 'headers' | 'log'>>,
  readEvents: (from: number) => Promise<LogPage>,
): Promise<string[]> {
  const links: unknown[] = [headers];
  let end = log?.events && headers?.['lanemq-parent-log'] === undefined ? log.length : 0;
  for (let from = 0; from < end;) {
    const page = await readEvents(from);
    for (const { name, value } of page.entries) if (splitEntryName(name)[0] === 'lanemq:parent') links.push(value);
    [from, end] = [page.next, page.length];
  }
  return links.flatMap((link) => Object(link)['lanemq-parent'] ?? []);
}
