/**
 * Warnings about queue options that are allowed but do nothing, or something else than their names promise. Each
 * warning names the option, its effect, and what to send instead.
 */
import { type QueueOptions, queueOptionTable } from './queue-options.ts';

/** Whole thousands from here on were probably meant as milliseconds. */
const suspiciousSeconds = 10_000;
/** Milliseconds up to here were probably meant as seconds. */
const suspiciousMs = 60;

type Rule = (options: QueueOptions) => string | null;

/** The age at which messages are deleted, consumed or not, and the option that sets it; null = never. */
function shortestLife(options: QueueOptions): { readonly name: string; readonly seconds: number } | null {
  const { retentionEnabled, retentionSeconds, maxWaitTimeSeconds, ttl } = options;
  const lives = [
    { name: 'retentionSeconds', seconds: retentionEnabled ? retentionSeconds : 0 },
    { name: 'maxWaitTimeSeconds', seconds: maxWaitTimeSeconds },
    { name: 'ttl', seconds: ttl === queueOptionTable.ttl.default ? 0 : ttl },
  ].filter(({ seconds }) => seconds > 0);
  return lives.reduce<(typeof lives)[number] | null>(
    (least, life) => (least === null || life.seconds < least.seconds ? life : least),
    null,
  );
}

function withoutSwitch(name: 'retentionSeconds' | 'completedRetentionSeconds'): Rule {
  return ({ retentionEnabled, [name]: seconds }) =>
    seconds > 0 && !retentionEnabled
      ? `${name} removes nothing while retentionEnabled is false: set retentionEnabled to true`
      : null;
}

/** Warns when messages are held for longer than they live: they are never delivered. */
function heldTooLong(name: 'delayedProcessing' | 'windowBuffer'): Rule {
  return (options) => {
    const life = shortestLife(options);
    if (life === null || options[name] < life.seconds) return null;
    return `${name} (${options[name]} s) is not shorter than ${life.name} (${life.seconds} s): messages are deleted before they are delivered; shorten ${name}`;
  };
}

const rules: readonly Rule[] = [
  withoutSwitch('retentionSeconds'),
  withoutSwitch('completedRetentionSeconds'),
  ({ retentionEnabled, retentionSeconds, completedRetentionSeconds }) =>
    retentionEnabled && retentionSeconds === 0 && completedRetentionSeconds === 0
      ? 'retentionEnabled removes nothing by itself: set retentionSeconds or completedRetentionSeconds'
      : null,
  ({ retentionEnabled, retentionSeconds, completedRetentionSeconds: completed }) =>
    retentionEnabled && retentionSeconds > 0 && completed >= retentionSeconds
      ? `completedRetentionSeconds (${completed} s) has no effect: messages are deleted after retentionSeconds (${retentionSeconds} s), consumed or not; make it shorter`
      : null,
  ({ retentionEnabled, retentionSeconds, maxWaitTimeSeconds: longest }) =>
    retentionEnabled && longest > 0 && retentionSeconds >= longest
      ? `retentionSeconds (${retentionSeconds} s) has no effect: messages are deleted after maxWaitTimeSeconds (${longest} s); make it shorter`
      : null,
  ({ forgetAfterSeconds: forget = 0, dedupWindowSeconds: window }) =>
    forget > 0 && window > Math.max(forget, queueOptionTable.dedupWindowSeconds.default)
      ? `dedupWindowSeconds (${window} s) is longer than forgetAfterSeconds (${forget} s): partitions stay in memory for ${window} s`
      : null,
  heldTooLong('delayedProcessing'),
  heldTooLong('windowBuffer'),
  ({ windowBuffer, leaseTime }) =>
    windowBuffer > Math.max(1, leaseTime)
      ? `windowBuffer (${windowBuffer} s) is longer than leaseTime (${leaseTime} s): after a lease expires, its ` +
        'messages are redelivered only when their partition has been quiet for that long; shorten windowBuffer'
      : null,
  ({ leaseTime, maxLeaseSeconds }) =>
    maxLeaseSeconds > 0 && leaseTime > maxLeaseSeconds
      ? `leaseTime (${leaseTime} s) is longer than maxLeaseSeconds: leases end after ${maxLeaseSeconds} s; raise maxLeaseSeconds or lower leaseTime`
      : null,
  ({ leaseTime }) =>
    leaseTime >= suspiciousSeconds && leaseTime % 1000 === 0
      ? `leaseTime is in seconds: ${leaseTime} are ${Math.round(leaseTime / 360) / 10} hours, for which a lost worker holds up its partitions; ${leaseTime} ms are ${leaseTime / 1000}`
      : null,
  ({ retryDelay }) =>
    retryDelay > 0 && retryDelay <= suspiciousMs
      ? `retryDelay is in milliseconds: ${retryDelay} is hardly a wait; for ${retryDelay} s send ${retryDelay * 1000}`
      : null,
  ({ deadLetterQueue, dlqAfterMaxRetries }) =>
    deadLetterQueue !== dlqAfterMaxRetries
      ? 'deadLetterQueue and dlqAfterMaxRetries differ, and either one enables dead letters: set both to false to ' +
        'disable them'
      : null,
  ({ retentionSinkHold }) =>
    retentionSinkHold !== ''
      ? 'retentionSinkHold is stored and holds nothing back in this release: do not rely on it to keep messages'
      : null,
];

/** Warnings about these options; empty when there are none. */
export function queueOptionWarnings(options: QueueOptions): string[] {
  return rules.flatMap((rule) => rule(options) ?? []);
}
