/** `lanemq cluster …`: begins a cluster, shows its brokers, and moves the work from one to another. */

import type { ClusterMemberRow } from '@lanemq/protocol';
import { optionTable, refusalText, sizeText } from '../config/mod.ts';
import type { CreatedCluster, createCluster } from '../create-cluster.ts';
import { type FlagFacts, flagsHelp, type OperandFacts, operandsText, readFlags, usage } from './arguments.ts';
import { callCommand } from './call.ts';
import type { Command, Invocation } from './command.ts';
import { type ExitCode, exitCode, failureText } from './terminal.ts';
import { Given, UsageError } from './values.ts';

/** What the command needs of the log that brokers share. */
export type CreateCluster = typeof createCluster;

type Subcommand = Pick<Command, 'name' | 'summary' | 'details' | 'flags' | 'operands' | 'run'>;

const replicasDefault = 3;

const createFlags: readonly FlagFacts[] = [
  {
    flag: '--cluster',
    value: 'addresses',
    required: true,
    meaning: 'The NATS servers, separated by commas, as for `lanemq serve`.',
  },
  { flag: '--cluster-name', value: 'name', meaning: `Default: ${optionTable.clusterName.default}.` },
  { flag: '--cluster-credentials', value: 'file', meaning: optionTable.clusterCredentials.meaning },
  {
    flag: '--data',
    value: 'folder',
    meaning:
      'Continue the history of this data folder: a broker that ran alone becomes the first of the cluster, or NATS lost its data. No broker may run on it.',
  },
  {
    flag: '--replicas',
    value: 'count',
    meaning: `Servers that keep a copy of the log. Default: ${replicasDefault}; 1 is for trying things out.`,
  },
  {
    flag: '--shards',
    value: 'count',
    meaning:
      'Shards of its brokers, see `lanemq serve --shards`. A cluster that exists gets those that it lacks. Default: 1, or as many as the folder of --data has.',
  },
  {
    flag: '--monitor',
    value: 'addresses',
    meaning: 'Monitoring ports such as http://n1:8222: refuses when a server does not sync what it confirms.',
  },
];

function addressesOf(given: Given, flag: string, pattern: RegExp, example: string): readonly string[] {
  const texts = (given.text(flag) ?? '').split(',').filter((text) => text !== '');
  if (texts.every((text) => pattern.test(text))) return texts;
  throw new UsageError(refusalText(flag, texts.join(','), `addresses such as ${example}`));
}

async function create({ args, environment, terminal, tools }: Invocation): Promise<ExitCode> {
  const read = readFlags(args, createFlags);
  if (!read.ok) return usage('cluster create', read.errors, terminal);
  const given = new Given(read.values);
  const credentials = given.text('--cluster-credentials') ?? environment[optionTable.clusterCredentials.variable];
  const order = {
    servers: addressesOf(given, '--cluster', optionTable.cluster.pattern, 'nats://n1:4222'),
    credentialsFile: credentials || null,
    name: given.text('--cluster-name') ?? optionTable.clusterName.default,
    replicas: given.number('--replicas', 1, 5) ?? replicasDefault,
    shards: given.number('--shards', 1, optionTable.shards.max) ?? null,
    dataFolder: given.text('--data') ?? null,
    monitors: addressesOf(given, '--monitor', /^https?:\/\/[^\s/@]+\/?$/i, 'http://n1:8222'),
  };
  const { bytesMax, isNew, streams }: CreatedCluster = await tools.createCluster(order, (text) => terminal.err(text));
  if (order.monitors.length === 0)
    terminal.err('not checked: every server needs `sync_interval: always`, and --monitor looks whether it has it');
  const kept =
    streams.length === 1
      ? `the stream ${streams[0]} keeps up to ${sizeText(bytesMax)}`
      : `the streams ${streams.join(', ')} keep up to ${sizeText(bytesMax)} each,`;
  const what = isNew ? 'has begun' : `has ${order.shards} shards now`;
  terminal.out(`the cluster ${order.name} ${what}: ${kept} on ${order.replicas} servers`);
  if (!isNew) terminal.err(`start its brokers again, one after the other, with --shards ${order.shards}`);
  return exitCode.done;
}

/** A broker, with the shard that the row is about if there are several. */
type ShownMember = ClusterMemberRow & { readonly shard?: number };

const showMembers = callCommand({
  name: 'status',
  topic: 'broker',
  summary: 'Show the brokers of a cluster, and which of them decides.',
  details: 'Any of them may be asked. Exit code 1 when none decides, or one cannot be reached.',
  run: async ({ client, printer }) => {
    const { clusterId, leaderId, members, shards, term } = await client.admin.getClusterMembers();
    if (clusterId === null) {
      printer.result(members[0] ?? {}, 'this broker runs alone');
      return exitCode.done;
    }
    const all = shards ?? [{ shard: 0, leaderId, members, term }];
    const rows: readonly ShownMember[] = all.flatMap((each) =>
      shards === undefined ? each.members : each.members.map((member) => ({ shard: each.shard, ...member })),
    );
    const missing = rows.filter(({ reachable, error }) => !reachable || error !== null);
    if (printer.isForPeople) {
      for (const each of all) {
        const what = shards === undefined ? clusterId : `shard ${each.shard} of ${clusterId}`;
        printer.say(`${each.leaderId ?? 'no broker'} decides for ${what}, as owner number ${each.term}`);
      }
    }
    printer.rows(rows, {
      ...(shards === undefined ? {} : { SHARD: (row: ShownMember) => row.shard }),
      NODE: (row) => row.nodeId,
      STATE: (row) => (row.mayLead ? row.state : `${row.state}, removed`),
      APPLIED: (row) => row.appliedIndex,
      BEHIND: (row) => row.lagEntries,
      'ON DISK': (row) => row.durableIndex,
      'DISK %': (row) => row.host.disk.usedPct,
      HEARD: (row) => `${row.heartbeatAgeMs} ms ago`,
      VERSION: (row) => row.version,
      URL: (row) => row.httpAddr,
      PROBLEM: (row) => row.error ?? '',
    });
    return all.some((each) => each.leaderId === null) || missing.length > 0 ? exitCode.failed : exitCode.done;
  },
});

const handOver = callCommand({
  name: 'hand-over',
  topic: 'broker',
  summary: 'Let another broker decide. Requests wait meanwhile, for some tenths of a second.',
  flags: [
    {
      flag: '--to',
      value: 'node',
      meaning: 'The one that is to decide; nothing changes if it does already. Default: whoever comes first.',
    },
    { flag: '--shard', value: 'number', meaning: 'The shard that is handed over. Default: 0, the first one.' },
  ],
  run: async ({ client, given, printer }) => {
    const result = await client.admin.handOver(
      given.text('--to'),
      given.number('--shard', 0, optionTable.shards.max - 1),
    );
    const { from, to, tookMs } = result;
    printer.result(
      result,
      from === to ? `${to} decides already` : `${to} decides now, ${tookMs} ms after ${from} stopped`,
    );
  },
});

const remove = callCommand({
  name: 'remove',
  topic: 'broker',
  summary: 'Prepare a broker for its stop: it decides no more until it is started again.',
  operands: [{ name: 'node', required: true, meaning: 'Name of the broker, as `lanemq cluster status` shows it.' }],
  run: async ({ client, given, printer }) => {
    const result = await client.admin.removeClusterMember(given.required('node'));
    printer.result(result, `${result.removed} may be stopped; ${result.leaderId ?? 'no broker'} decides`);
  },
});

const subcommands: readonly Subcommand[] = [
  {
    name: 'create',
    summary:
      'Begin a cluster: make the log that its brokers share. Done once, before the first broker starts; later for further shards.',
    details: '',
    operands: [],
    flags: createFlags,
    run: create,
  },
  showMembers,
  handOver,
  remove,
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
