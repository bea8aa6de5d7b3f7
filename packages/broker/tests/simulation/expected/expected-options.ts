/** Options of a queue, and the names of those that a client set. */
import { type QueueOptions, queueOptionTable, sparseQueueOptions } from '@lanemq/protocol';

export interface ExpectedOptions extends QueueOptions {
  /** Names of options that a client set, even to their default. */
  readonly asked: ReadonlySet<string>;
}

/** Options that the published JavaScript client sends with each `create()` when its user sets none. */
export const sentUnasked = {
  leaseTime: 300,
  retryLimit: 3,
  priority: 0,
  delayedProcessing: 0,
  windowBuffer: 0,
  maxSize: 0,
  retentionSeconds: 0,
  completedRetentionSeconds: 0,
  encryptionEnabled: false,
} as const;

export function implicitOptions(): ExpectedOptions {
  return { ...configuredOptions(), leaseTime: 60, retentionSinkHoldMaxSeconds: 0 };
}

export function configuredOptions(): ExpectedOptions {
  const options = {} as Record<string, number | boolean | string>;
  for (const [name, facts] of Object.entries(queueOptionTable)) options[name] = facts.default;
  for (const name of sparseQueueOptions) delete options[name];
  return { ...(options as unknown as QueueOptions), asked: new Set() };
}

/** The options after a change; null resets an option to its default. */
export function withOptions(base: ExpectedOptions, changes: object): ExpectedOptions {
  const before = base as unknown as Record<string, unknown>;
  const defaults = configuredOptions() as unknown as Record<string, unknown>;
  const options = { ...before };
  const asked = new Set(base.asked);
  const isCreate = Object.keys(sentUnasked).every((name) => name in changes);
  for (const [name, value] of Object.entries(changes)) {
    options[name] = value ?? defaults[name];
    const isUnasked = isCreate && (sentUnasked as Record<string, unknown>)[name] === value;
    if (value === null || (isUnasked && before[name] !== value)) asked.delete(name);
    else if (!isUnasked) asked.add(name);
  }
  return { ...(options as unknown as QueueOptions), asked };
}

export function sameOptions(a: QueueOptions, b: QueueOptions): boolean {
  return (Object.keys(queueOptionTable) as (keyof QueueOptions)[]).every((name) => a[name] === b[name]);
}
