/** `lanemq/postgres`: the transactional outbox, for use inside an application. */
export { OutboxRelay, type OutboxRelayOptions, type OutboxRelayStats } from './outbox/relay.ts';
export { outboxSchema } from './outbox/schema.ts';
export { type HeldPartition, type OutboxStatus, outboxStatus } from './outbox/status.ts';
