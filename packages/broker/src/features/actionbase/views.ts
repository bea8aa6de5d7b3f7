/** Outputs of the reads of edges. */
import type { PollOutcome, ScanOutcome } from '../../core/mod.ts';
import type { RowValues } from '../../engine/mod.ts';

export interface ScannedPage extends ScanOutcome, RowValues {}

export interface PolledPage extends PollOutcome, RowValues {}
