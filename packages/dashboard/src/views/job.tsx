/** The steps, waits, children and output of a job. Its raw log is shown on request, or if it has none of them. */

import { mapInTurns } from '@lanemq/client/operator';
import type { LogEntry } from '@lanemq/protocol';
import { useMemo, useState } from 'preact/hooks';
import { broker } from '../live/broker.ts';
import { type Live, useLive } from '../live/poller.ts';
import { indented } from '../parts/json-text.ts';
import { Time } from '../parts/time.tsx';
import { count, counted, duration } from '../parts/words.ts';
import { readEndings } from './child-endings.ts';
import { Children, JobLink } from './job-children.tsx';
import { type Gather, isAddress, type Job, readJob, type Step } from './job-model.ts';
import { Entry, type LogFacts, MessageLog } from './message-log.tsx';

export const rowsMax = 200;
const outputLengthMax = 20_000;

interface Facts {
  readonly facts: LogFacts;
  readonly length: number;
  readonly isFinal: boolean;
}

export function JobLog({ facts, length, isFinal }: Facts) {
  const [showsLog, showLog] = useState(false);
  const live = useJobLog(facts);
  const job = live.value.value;
  if (job === undefined && live.failure.value === null) return null;
  if (!job?.isTask) return <MessageLog facts={facts} length={length} />;
  const rows = [...job.rows];
  return (
    <>
      {rows.length > 0 && (
        <section>
          <h3>Steps</h3>
          {rows.length > rowsMax && <p class="quiet">The log has {count(rows.length - rowsMax)} earlier ones.</p>}
          <ul class="traces steps">
            {rows.slice(-rowsMax).map(([key, row]) => (
              <li key={key}>
                <LogRow row={row} isFinal={isFinal} />
              </li>
            ))}
          </ul>
        </section>
      )}
      <Output job={job} />
      <div class="buttons">
        <button type="button" aria-expanded={showsLog} onClick={() => showLog(!showsLog)}>
          Log: {counted(length, 'entry', 'entries')}
        </button>
      </div>
      {showsLog && <MessageLog facts={facts} length={length} />}
    </>
  );
}

export function useJobLog(facts: LogFacts): Live<Job> {
  const live: Live<Job> = useLive(JSON.stringify(['job', facts]), async () => {
    const job = await readJob(broker.value, facts, live.value.peek());
    const checked = await mapInTurns([...job.gathers.values()].slice(-rowsMax), readEndings);
    return checked.includes(true) ? { ...job } : job;
  });
  return live;
}

export function LogRow({ row, isFinal }: { readonly row: Step | Gather | LogEntry; readonly isFinal: boolean }) {
  return 'position' in row ? <Entry {...row} /> : <Row step={row} isFinal={isFinal} />;
}

export function Output({ job }: { readonly job: Job }) {
  const output = useMemo(() => job.output.map(({ text }) => text).join(''), [job]);
  if (output === '') return null;
  return (
    <section>
      <h3>Output</h3>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a text that is higher than its box is scrolled by keys */}
      <pre tabIndex={0} class="output">
        {output.length > outputLengthMax ? `…${output.slice(-outputLengthMax)}` : output}
      </pre>
    </section>
  );
}

function summaryOf({ kind, ms = 0 }: Step): string {
  if (kind === 'step') return `Ran for ${ms < 10_000 ? `${count(ms)} ms` : duration(ms / 1000)}`;
  if (kind === 'rejected') return 'The event did not fit its type';
  if (kind === 'unused') return 'Warning: the task never awaited this call';
  return { sleep: 'Sleep', event: 'Event received', timeout: 'Timed out' }[kind] ?? 'No event yet';
}

function Row({ step, isFinal }: { readonly step: Step | Gather; readonly isFinal: boolean }) {
  const { kind, name, at, until, value } = step;
  const isWaiting = !isFinal && kind === 'wait';
  return (
    <>
      <header>
        <strong>{name}</strong> <Time at={at} />
      </header>
      {'outcomes' in step ? (
        <Children gather={step} isFinal={isFinal} />
      ) : (
        <p>
          {summaryOf(step)}
          {(isWaiting || kind === 'sleep') && (
            <>
              {isWaiting ? '; times out' : ' ends:'} <Time at={until} />
            </>
          )}
        </p>
      )}
      {value !== undefined && value !== 'null' && <StepValue json={value} />}
    </>
  );
}

const lineLength = 50;

function StepValue({ json }: { readonly json: string }) {
  if (json.length <= lineLength) return <code>{json}</code>;
  return (
    <details>
      <summary>
        <code>{json.slice(0, lineLength)}…</code>
      </summary>
      <pre class="output">{json.endsWith('…') ? json : indented(json)}</pre>
    </details>
  );
}

/** The value of the header `lanemq-parent`. */
export function ParentLink({ header }: { readonly header: string }) {
  try {
    const address: unknown = JSON.parse(header);
    if (isAddress(address)) return <JobLink address={address} name="Job" />;
  } catch {
    // Any producer can set the header.
  }
  return <code>{header}</code>;
}
