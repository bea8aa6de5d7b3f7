/** A job's phase and times, as the list and the job's page show them. */
import type { ShownJob } from '@lanemq/client/operator';
import { Mark, type State } from '../parts/mark.tsx';
import { Lasting } from '../parts/time.tsx';
import { millis } from '../parts/words.ts';

const states: Readonly<Record<string, State>> = {
  queued: 'ready',
  delayed: 'due',
  running: 'leased',
  retrying: 'retrying',
  waiting: 'paused',
  succeeded: 'settled',
  failed: 'dead',
};

/** These have a tab even without jobs. */
export const mainPhases = Object.keys(states);

export const stateOf = (phase = ''): State => (Object.hasOwn(states, phase) ? states[phase] : 'cancelled');

export function Phase({ phase }: { readonly phase: string | undefined }) {
  return (
    <span class="state">
      <Mark state={stateOf(phase)} />
      {phase}
    </span>
  );
}

/** From the enqueue to the start of the latest run, or until now if the job waits for another. */
export function Wait({ job: { enqueuedAt, startedAt, finishedAt, final, phase } }: { readonly job: ShownJob }) {
  return (
    <Span from={enqueuedAt} to={final || phase === 'running' ? (startedAt ?? finishedAt) : undefined} isOpen={!final} />
  );
}

/** Of the latest attempt. It is unknown for a job that was cancelled, which may be long after the attempt. */
export function Duration({ job: { startedAt, finishedAt, phase } }: { readonly job: ShownJob }) {
  const endedAt = phase === 'succeeded' || phase === 'failed' ? finishedAt : undefined;
  return <Span from={startedAt} to={endedAt} isOpen={phase === 'running'} />;
}

interface SpanFacts {
  readonly from: string | undefined;
  readonly to: string | undefined;
  readonly isOpen: boolean;
}

function Span({ from, to, isOpen }: SpanFacts) {
  if (from !== undefined && to !== undefined) return millis(Date.parse(to) - Date.parse(from));
  return from !== undefined && isOpen ? <Lasting since={from} /> : <span class="quiet">–</span>;
}
