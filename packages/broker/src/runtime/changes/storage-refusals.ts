/** Refusals of requests that store payloads. */
import type { Refusal } from '../../core/mod.ts';

export const storageFull: Refusal = {
  ok: false,
  code: 'storage_full',
  message: 'storage is full on at least one node: pushes are refused until space is free again',
  retryAfterSeconds: 1,
};
