/** `lanemq outbox`: the transactional outbox for PostgreSQL. */

import { errorText } from '../../../connectors/error-text.ts';
import type { OutboxRelay, OutboxStatus } from '../../../connectors/postgres.ts';
import { type Call, callCommand } from '../call.ts';
import { count, lengthText } from '../printer.ts';
import { asUsageError, type Metric, runService, serviceFlags, withHelp } from '../service.ts';
import { type ExitCode, exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

const connector = () => import('../../../connectors/postgres.ts');

export const relayMetrics = {
  lanemq_outbox_active: '1 if this relay has the lease.',
  lanemq_outbox_healthy: '0 while the database or the broker fails.',
  lanemq_outbox_relayed_total: 'Messages that the broker confirmed.',
  lanemq_outbox_refused_total: 'Messages that the broker refused, counted at each attempt.',
  lanemq_outbox_errors_total: 'Failed calls to the database or the broker.',
  lanemq_outbox_backlog: 'Committed messages that are not relayed yet.',
  lanemq_outbox_oldest_seconds: 'Age of the oldest of them.',
  lanemq_outbox_held_partitions: 'Partitions that wait behind a refused message.',
} as const;

async function metricsOf(relay: OutboxRelay): Promise<Metric[]> {
  const { isActive, error, relayed, refused, errors } = relay.stats;
  const status = await relay.status().catch(() => null);
  return withHelp(relayMetrics, {
    lanemq_outbox_active: Number(isActive),
    lanemq_outbox_healthy: Number(error === null),
    lanemq_outbox_relayed_total: relayed,
    lanemq_outbox_refused_total: refused,
    lanemq_outbox_errors_total: errors,
    lanemq_outbox_backlog: status?.backlog,
    lanemq_outbox_oldest_seconds: status?.oldestSeconds,
    lanemq_outbox_held_partitions: status?.heldPartitions,
  });
}

async function relay(call: Call): Promise<undefined> {
  const { given, target, terminal } = call;
  const { OutboxRelay } = await connector();
  const log = (entry: unknown): void => terminal.err(String(entry));
  return runService(call, () => {
    const running = new OutboxRelay({
      broker: { url: target.url, bearerToken: target.token },
      databaseUrl: given.text('--database-url'),
      pollMillis: given.duration('--poll-interval'),
      logger: { info: log, warn: log, error: log },
    });
    return { error: async () => running.stats.error, metrics: () => metricsOf(running), stop: () => running.stop() };
  });
}

async function status({ given, printer, terminal }: Call): Promise<ExitCode> {
  let found: OutboxStatus;
  try {
    found = await (await connector()).outboxStatus(given.text('--database-url'));
  } catch (error) {
    if (error instanceof TypeError) throw asUsageError(error);
    terminal.err(`lanemq outbox: ${errorText(error)}`);
    return exitCode.unavailable;
  }
  const { backlog, oldestSeconds, heldMessages, heldPartitions, refused } = found;
  const parts = [
    `backlog: ${count(backlog, 'message')}${backlog === 0 ? '' : `, the oldest ${lengthText(oldestSeconds)} old`}`,
    ...(heldMessages === 0 ? [] : [`${count(heldMessages, 'message')} held in ${count(heldPartitions, 'partition')}`]),
    found.relay === null ? 'no relay is active' : `relay ${found.relay} is active`,
  ];
  printer.result(found, parts.join('; '));
  if (!printer.isForPeople) return exitCode.done;
  printer.rows(
    refused,
    {
      QUEUE: ({ queue }) => queue,
      LANE: ({ partition }) => partition,
      ID: ({ id }) => id,
      HELD: ({ messages }) => messages,
      TRIES: ({ attempts }) => attempts,
      ERROR: ({ error }) => error,
    },
    300,
  );
  return exitCode.done;
}

export const outbox = callCommand({
  name: 'outbox',
  topic: 'messages',
  summary: 'Publish messages from PostgreSQL transactions (transactional outbox).',
  details:
    'schema prints idempotent SQL for your migration tool. relay moves committed rows to the broker until SIGTERM;\n' +
    'run as many as you like. status shows the backlog, and refused rows with their errors.',
  operands: [{ name: 'action', required: true, meaning: 'schema, relay or status.' }],
  flags: [
    { flag: '--database-url', value: 'url', meaning: 'As for psql. Default: DATABASE_URL, then the PG* variables.' },
    { flag: '--poll-interval', value: 'time', meaning: 'Pause after a poll that left no backlog. Default 25ms.' },
    ...serviceFlags,
  ],
  run: async (call) => {
    const action = call.given.required('action');
    if (action === 'relay') return relay(call);
    if (action === 'status') return status(call);
    if (action !== 'schema') throw new UsageError('the action must be schema, relay or status');
    call.terminal.out((await connector()).outboxSchema.trimEnd());
    return exitCode.done;
  },
});
