import type { LogAddress } from '../../platform/ports/mod.ts';

/**
 * The log on disk is damaged: bytes that had been synced are missing or changed. Never thrown for a tail that a crash
 * could have left. The broker must not serve such a folder, because answered writes may be lost.
 */
export class LogDamage extends Error {
  readonly code = 'ELOGDAMAGE';
  /** File in the data folder, such as `segments/0000000000000000.seg`. */
  readonly segment: string;
  /** Address of the first unreadable byte. */
  readonly address: LogAddress;
  readonly reason: string;

  constructor(segment: string, address: LogAddress, reason: string, options?: { cause: unknown }) {
    super(`the log is damaged in ${segment} at address ${address}: ${reason}`, options);
    this.name = 'LogDamage';
    this.segment = segment;
    this.address = address;
    this.reason = reason;
  }
}
