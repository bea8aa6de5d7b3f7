import type { BenchOptions } from '../options.ts';

export type Row = {
  readonly measure: string;
  readonly value: number | '';
  readonly target: string;
  readonly met: string;
};

export type Part = (options: BenchOptions) => Promise<Row[]>;

export const slots = 20;
export const withAccounts = { accountSeparator: ':' };

export function scaled({ scale }: BenchOptions, size: number): number {
  return Math.max(1, Math.round(size * scale));
}

/** A result with a target. Without bounds, it is only reported. */
export function row(measure: string, value: number, { min, max }: { min?: number; max?: number } = {}): Row {
  if (min === undefined && max === undefined) return { measure, value, target: '', met: '' };
  const target = min === undefined ? `≤ ${max}` : max === undefined ? `≥ ${min}` : `${min} to ${max}`;
  return { measure, value, target, met: value >= (min ?? 0) && value <= (max ?? value) ? 'yes' : 'NO' };
}

export function skipped(measure: string, needs: string): Row {
  return { measure, value: '', target: '', met: `not measured: needs ${needs}` };
}

export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}
