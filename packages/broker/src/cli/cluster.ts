/** `lanemq cluster …`: begins a cluster, shows its brokers, and moves the work from one to another. */

import type { ClusterMemberRow } from '@lanemq/protocol';
import type { CreatedCluster, createCluster } from '../app/cluster/create-cluster.ts';
import {
  natsOptions,
  optionTable,
  parseInUnit,
  parseNatsConfig,
  refusalText,
  sizeText,
} from '../platform/config/mod.ts';
import { type FlagFacts, flagsHelp, type OperandFacts, operandsText, readFlags, usage } from './arguments.ts';
import { callCommand } from './call.ts';
import type { Command, Invocation } from './command.ts';
import { placementLines, rebalance, remove } from './commands/replicas.ts';
import { memberConcerns } from './commands/status.ts';
import { type ExitCode, exitCode, failureText } from './terminal.ts';
import { Given, UsageError } from './values.ts';

/** What the command needs of the log that brokers share. */
export type CreateCluster = typeof createCluster;

type Subcommand = Pick<Command, 'name' | 'summary' | 'details' | 'flags' | 'operands' | 'run'>;

const replicasDefault = 3;
const streamBytesMin = 16 * 1024 * 1024;

const createFlags: readonly FlagFacts[] = [
  ...natsOptions.map((name) => {
    const { flag, kind, variable } = optionTable[name];
    const value = { list: 'addresses', file: 'file', choice: 'boolean', text: 'name' }[kind];
    return { flag, value, meaning: `As for \`lanemq serve\`. Default: ${variable}.` };
  }),
  {
    flag: '--stream-bytes',
    value: 'size',
    meaning: 'Size limit of each new stream. Default: 64GiB, halved down to 1GiB until all shards fit.',
  },
  {
    flag: '--data',
    value: 'folder',
    meaning:
      'Seed the cluster from this data directory, to convert a standalone broker or recover from NATS data loss. ' +
      'Stop its broker first.',
  },
  {
    flag: '--replicas',
    value: 'count',
    meaning: `Replication factor of the log. Default: ${replicasDefault}; use 1 only for development.`,
  },
  {
    flag: '--shards',
    value: 'count',
    meaning:
      'Number of shards; see `lanemq serve --shards`. Adds missing shards to an existing cluster. Default: ' +
      'LANEMQ_SHARDS, the number in --data, or 1.',
  },
  {
    flag: '--monitor',
    value: 'addresses',
    meaning:
      'Monitoring URLs of all NATS servers, such as http://n1:8222. Fails if one does not fsync before it ' +
      'acknowledges. A new cluster needs this or --assume-sync.',
  },
  { flag: '--assume-sync', meaning: 'Vouch that every NATS server has `sync_interval: always`, without --monitor.' },
];

function addressesOf(given: Given, flag: string, pattern: RegExp, example: string): readonly string[] {
  const texts = (given.text(flag) ?? '').split(',').filter((text) => text !== '');
  if (texts.every((text) => pattern.test(text))) return texts;
  throw new UsageError(refusalText(flag, texts.join(','), `addresses such as ${example}`));
}

function streamBytesOf(given: Given): number | undefined {
  const text = given.text('--stream-bytes');
  if (text === undefined) return undefined;
  const bytes = parseInUnit(text, 'bytes') ?? 0;
  if (Number.isSafeInteger(bytes) && bytes >= streamBytesMin) return bytes;
  throw new UsageError(refusalText('--stream-bytes', text, `a size of at least ${sizeText(streamBytesMin)}`));
}

async function create({ args, environment, terminal, tools }: Invocation): Promise<ExitCode> {
  const read = readFlags(args, createFlags);
  if (!read.ok) return usage('cluster create', read.errors, terminal);
  const given = new Given(read.values, terminal);
  const errors: string[] = [];
  const { shards, ...nats } = parseNatsConfig((flag) => given.text(flag), environment, errors);
  if (errors.length > 0) return usage('cluster create', errors, terminal);
  const order = {
    nats,
    name: nats.clusterName,
    streamBytes: streamBytesOf(given),
    replicas: given.number('--replicas', 1, 5) ?? replicasDefault,
    shards,
    dataFolder: given.text('--data') ?? null,
    monitors: addressesOf(given, '--monitor', /^https?:\/\/[^\s/@]+\/?$/i, 'http://n1:8222'),
    isSyncAssumed: given.has('--assume-sync'),
  };
  const { bytesMax, isNew, replicas, seeded, streams }: CreatedCluster = await tools.createCluster(order, (text) =>
    terminal.err(text),
  );
  if (seeded !== undefined) {
    terminal.out(
      `seeded shards: ${seeded.join(', ')}. Run this command on the other machines, last on the one with shard 0`,
    );
    return exitCode.done;
  }
  if (streams.length === 0) {
    terminal.out(
      `the cluster ${order.name} already exists, with up to ${sizeText(bytesMax)} on ${replicas} servers: nothing was changed`,
    );
    return exitCode.done;
  }
  const kept =
    streams.length === 1
      ? `the stream ${streams[0]} keeps up to ${sizeText(bytesMax)}`
      : `the streams ${streams.join(', ')} keep up to ${sizeText(bytesMax)} each,`;
  const what = isNew ? 'was created' : `has ${order.shards} shards now`;
  terminal.out(`the cluster ${order.name} ${what}: ${kept} on ${order.replicas} servers`);
  if (!isNew) terminal.err(`restart its brokers one at a time with --shards ${order.shards}`);
  return exitCode.done;
}

/** A broker, with the shard that the row is about if there are several. */
type ShownMember = ClusterMemberRow & { readonly shard?: number };

const showMembers = callCommand({
  name: 'cluster status',
  topic: 'broker',
  summary: 'Show the cluster members and the leader.',
  details:
    'Works against any member. Exits with 1 if there is no leader, a NATS server is cut off, a shard lacks a copy, or a member is ' +
    'unreachable and was not removed.',
  run: async ({ client, printer }) => {
    const cluster = await client.admin.getClusterMembers();
    const { clusterId, leaderId, members, shards, term } = cluster;
    if (clusterId === null) {
      printer.result(members[0] ?? {}, 'this broker is standalone');
      return exitCode.done;
    }
    const all = shards ?? [{ shard: 0, leaderId, members, term }];
    const rows: readonly ShownMember[] = all.flatMap((each) =>
      shards === undefined ? each.members : each.members.map((member) => ({ shard: each.shard, ...member })),
    );
    if (printer.isForPeople) {
      for (const each of all) {
        const what = shards === undefined ? clusterId : `shard ${each.shard} of ${clusterId}`;
        printer.say(`${each.leaderId ?? 'no broker'} is the leader of ${what}, term ${each.term}`);
      }
    }
    printer.rows(rows, {
      ...(shards === undefined ? {} : { SHARD: (row: ShownMember) => row.shard }),
      NODE: (row) => row.nodeId,
      STATE: (row) => (row.mayLead ? row.state : `${row.state}, removed`),
      APPLIED: (row) => row.appliedIndex,
      LAG: (row) => row.lagEntries,
      'ON DISK': (row) => row.durableIndex,
      'DISK %': (row) => row.host.disk.usedPct,
      HEARD: (row) => `${row.heartbeatAgeMs} ms ago`,
      VERSION: (row) => row.version,
      URL: (row) => row.httpAddr,
      PROBLEM: (row) => row.error ?? '',
    });
    const concerns = memberConcerns(cluster).map(({ concern }) => concern);
    if (printer.isForPeople) for (const line of [...placementLines(cluster), ...concerns]) printer.say(line);
    const isHealthy = all.every((each) => each.leaderId !== null) && concerns.length === 0;
    return isHealthy ? exitCode.done : exitCode.failed;
  },
});

const handOver = callCommand({
  name: 'cluster hand-over',
  topic: 'broker',
  summary: 'Transfer leadership. Requests wait for a fraction of a second.',
  flags: [
    {
      flag: '--to',
      value: 'node',
      meaning: 'New leader; no effect if it already leads. Default: the first available member.',
    },
    { flag: '--shard', value: 'number', meaning: 'Shard to transfer. Default: 0.' },
  ],
  run: async ({ client, given, printer }) => {
    const result = await client.admin.handOver(
      given.text('--to'),
      given.number('--shard', 0, optionTable.shards.max - 1),
    );
    const { from, to, tookMs } = result;
    printer.result(
      result,
      from === to ? `${to} is already the leader` : `${to} is now the leader, ${tookMs} ms after ${from} stopped`,
    );
  },
});

const subcommands: readonly Subcommand[] = [
  {
    name: 'create',
    summary: 'Create the shared log of a cluster. Run it before the first broker starts, and again to add shards.',
    details: '',
    operands: [],
    flags: createFlags,
    run: create,
  },
  { ...showMembers, name: 'status' },
  { ...handOver, name: 'hand-over' },
  { ...rebalance, name: 'rebalance' },
  { ...remove, name: 'remove' },
];

export const clusterOperands: readonly OperandFacts[] = [
  { name: 'action', required: true, meaning: `${subcommands.map(({ name }) => name).join(', ')}.` },
];

export function clusterHelp(): string {
  const parts = subcommands.map(
    ({ name, summary, flags, operands }) =>
      `lanemq cluster ${name}${operandsText(operands)} [options]\n${summary}\n${flagsHelp(flags)}`,
  );
  return parts.join('\n\n');
}

/** Runs the subcommand that the first argument names. */
export async function cluster(invocation: Invocation): Promise<ExitCode> {
  const { args, terminal } = invocation;
  const [name = '', ...rest] = args;
  const subcommand = subcommands.find((each) => each.name === name);
  if (subcommand === undefined) {
    const names = subcommands.map((each) => each.name).join(', ');
    return usage(
      'cluster',
      [name === '' ? `name one of ${names}` : `there is no ${JSON.stringify(name)}: ${names}`],
      terminal,
    );
  }
  try {
    return await subcommand.run({ ...invocation, args: rest });
  } catch (error) {
    if (error instanceof UsageError) return usage(`cluster ${name}`, [error.message], terminal);
    terminal.err(`lanemq cluster ${name}: ${failureText(error)}`);
    return exitCode.failed;
  }
}
