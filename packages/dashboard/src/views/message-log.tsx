/** The log of a message in one group, a page at a time. It opens at the newest entries. */
import type { OperatorClient } from '@lanemq/client/operator';
import { type LogEntry, stringifyJson } from '@lanemq/protocol';
import { useState } from 'preact/hooks';
import { useLive } from '../live/poller.ts';
import { ErrorText } from '../parts/error-text.tsx';
import { Failure } from '../parts/failure.tsx';
import { Time } from '../parts/time.tsx';
import { groupName } from '../parts/words.ts';

const pageSize = 50;
const glimpseLength = 500;

export interface LogFacts {
  readonly queue: string;
  readonly lane: string;
  readonly group: string;
  readonly id: string;
}

async function readEntries(
  { admin }: OperatorClient,
  { queue, lane, group, id }: LogFacts,
  from: number,
): Promise<LogEntry[]> {
  const entries: LogEntry[] = [];
  for (let next = from; ;) {
    const page = await admin.getMessageLog(queue, lane, id, { group, from: next });
    entries.push(...page.entries.filter(({ position }) => position < from + pageSize));
    next = page.next;
    if (next >= Math.min(page.length, from + pageSize)) return entries;
  }
}

export function MessageLog({ facts, length }: { readonly facts: LogFacts; readonly length: number }) {
  const [chosen, choose] = useState<number | null>(null);
  const last = Math.max(0, length - pageSize);
  const from = Math.min(chosen ?? last, last);
  // Entries never change, so only a new range is read.
  const log = useLive(
    JSON.stringify(['log', facts, from, Math.min(length, from + pageSize)]),
    (client) => readEntries(client, facts, from),
    Number.POSITIVE_INFINITY,
  );
  return (
    <section>
      <header>
        <h3>Log ({groupName(facts.group)})</h3>
        {last > 0 && (
          <>
            <button type="button" disabled={from === 0} onClick={() => choose(Math.max(0, from - pageSize))}>
              Earlier entries
            </button>
            <button
              type="button"
              disabled={from === last}
              onClick={() => choose(from + pageSize < last ? from + pageSize : null)}
            >
              Later entries
            </button>
          </>
        )}
      </header>
      <Failure of={log} />
      <ul class="traces">
        {log.value.value?.map((entry) => (
          <li key={entry.position}>
            <Entry {...entry} />
          </li>
        ))}
      </ul>
    </section>
  );
}

export function Entry({ at, kind, name, value }: LogEntry) {
  if (kind === 'failure') {
    const { attempt, error } = value as { readonly attempt: number; readonly error: string | null };
    return (
      <ErrorText text={error ?? ''}>
        <Time at={at} /> Attempt {attempt} failed
      </ErrorText>
    );
  }
  return (
    <>
      <Time at={at} /> {kind} <code>{name}</code>
      <code class="glimpse">{stringifyJson(value)?.slice(0, glimpseLength)}</code>
    </>
  );
}
