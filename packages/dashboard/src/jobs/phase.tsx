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

/** From the enqueue to the start of the first step or else of the latest run, or until now if the job waits for another. */
export function Wait({ job }: { readonly job: ShownJob }) {
  const { enqueuedAt, firstStartedAt, startedAt, finishedAt, final, phase } = job;
  const to = firstStartedAt ?? (final || phase === 'running' ? (startedAt ?? finishedAt) : undefined);
  return <Span from={enqueuedAt} to={to} isOpen={!final} />;
}

/**
 * From the start of the first step, so with the job's sleeps and waits, or else of the latest attempt. It is unknown for a job that
 * was cancelled, which may be long after the attempt.
 */
export function Duration({ job: { firstStartedAt, startedAt, finishedAt, final, phase } }: { readonly job: ShownJob }) {
  const endedAt = phase === 'succeeded' || phase === 'failed' ? finishedAt : undefined;
  const isOpen = firstStartedAt ? !final : phase === 'running';
  return (
    <>
      {firstStartedAt === null && startedAt && (endedAt || isOpen) && '≥ '}
      <Span from={firstStartedAt ?? startedAt} to={endedAt} isOpen={isOpen} />
    </>
  );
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
