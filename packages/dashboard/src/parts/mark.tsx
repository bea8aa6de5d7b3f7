/**
 * States as shapes. Each state has a shape of its own, so that colour never speaks alone: leased is solid, retrying notched,
 * waiting for a time a clock, paused hatched, dead crossed, without workers a lamp that is out.
 */
import type { LaneStanding, PeekState, WaitReasonKind } from '@lanemq/protocol';

export type State =
  'leased' | 'retrying' | 'due' | 'paused' | 'dead' | 'unattended' | 'ready' | 'settled' | 'cancelled';

/** Paths in a square of 12. `cut` is drawn in the colour of the ground. */
export const shapes: Readonly<
  Record<State, { readonly fill?: string; readonly cut?: string; readonly line?: string }>
> = {
  leased: { fill: 'M0 0h12v12H0z' },
  retrying: { fill: 'M0 0h3l3 5 3-5h3v12H0z' },
  due: { fill: 'M6 0a6 6 0 1 0 0 12A6 6 0 0 0 6 0z', cut: 'M6 2.5V6l2.5 1.5' },
  paused: { line: 'M.5 4 4 .5M.5 8 8 .5M.5 11.5l11-11M4 11.5 11.5 4M8 11.5 11.5 8' },
  dead: { fill: 'M0 0h12v12H0z', cut: 'M3 3l6 6M9 3l-6 6' },
  unattended: { line: 'M6 1.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9z' },
  ready: { line: 'M1 1h10v10H1z' },
  settled: { fill: 'M4 4h4v4H4z' },
  cancelled: { line: 'M1 1h10v10H1zM1 11 11 1' },
};

/** The shape alone; words beside it say the same. */
export function Mark({ state }: { readonly state: State }) {
  const { fill, cut, line } = shapes[state];
  return (
    <svg class={`mark ${state}`} viewBox="0 0 12 12" aria-hidden="true">
      {fill && <path class="fill" d={fill} />}
      {cut && <path class="cut" d={cut} />}
      {line && <path class="line" d={line} />}
    </svg>
  );
}

const byReason: Readonly<Record<WaitReasonKind, State>> = {
  leased: 'leased',
  retrying: 'retrying',
  due: 'due',
  delayed: 'due',
  deferred: 'due',
  suspended: 'due',
  throttled: 'due',
  damaged: 'dead',
  bucket_unreadable: 'due',
  queue_paused: 'paused',
  group_paused: 'paused',
  account_paused: 'paused',
  partition_paused: 'paused',
  no_worker: 'unattended',
  in_line: 'ready',
  leased_partitions: 'ready',
  rate: 'ready',
  account_leased_partitions: 'ready',
  account_rate: 'ready',
};

export function stateOfStanding({ verdict, reasons, deadLetters }: LaneStanding): State {
  const first = reasons[0];
  if (first !== undefined) return byReason[first.kind];
  if (verdict !== 'caught_up') return 'ready';
  return deadLetters > 0 ? 'dead' : 'settled';
}

export const byPeekState: Readonly<Record<PeekState, { readonly state: State; readonly word: string }>> = {
  consumed: { state: 'settled', word: 'acked' },
  dead: { state: 'dead', word: 'dead-lettered' },
  leased: { state: 'leased', word: 'leased' },
  held: { state: 'retrying', word: 'retrying' },
  delayed: { state: 'due', word: 'delayed' },
  cancelled: { state: 'cancelled', word: 'cancelled' },
  ready: { state: 'ready', word: 'ready' },
};
