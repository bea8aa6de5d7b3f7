/**
 * The error of a failed delivery often quotes its payload. So dead letters, last errors and failure entries store it in
 * the form that `toStored` gives, and whatever shows or compares one calls `toClear` first.
 */
import type { Queue } from '../state/queue.ts';

export interface ErrorTexts {
  toStored(queue: Queue, error: string): string;
  toClear(stored: string): string;
}

export const unencryptedErrors: ErrorTexts = { toStored: (_, error) => error, toClear: (stored) => stored };
