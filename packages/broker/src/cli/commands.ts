/**
 * The table of commands. The list of `lanemq --help`, the help of each command, the completion of shells and docs/reference/cli.md come
 * from it.
 */

import { optionsHelp } from '../config/mod.ts';
import { backup, backupFlags, restore, restoreFlags } from './backup.ts';
import { cluster, clusterHelp, clusterOperands } from './cluster.ts';
import type { Command } from './command.ts';
import { bench } from './commands/bench.ts';
import { completionCommand } from './commands/completion.ts';
import { dead, purge, redrive } from './commands/dead-letters.ts';
import { find, lanes, why, workers } from './commands/diagnosis.ts';
import { ephemeral } from './commands/ephemeral.ts';
import { get, keys, set, watch } from './commands/keys.ts';
import { locks } from './commands/locks.ts';
import { ack, peek, pop, push } from './commands/messages.ts';
import { profile } from './commands/profile.ts';
import { configure, groups, queues, remove } from './commands/queues.ts';
import { status, whoAmI } from './commands/status.ts';
import { due, giveUp, pause, resume, seek, tryNow } from './commands/steering.ts';
import { streams } from './commands/streams.ts';
import { tail } from './commands/tail.ts';
import { quota, tenants } from './commands/tenants.ts';
import { timers } from './commands/timers.ts';
import { top } from './commands/top.ts';
import { migrateCommand } from './migrate.ts';
import { inspect, inspectFlags, verify, verifyFlags } from './offline.ts';
import { repairCommand } from './repair.ts';
import { serve } from './serve.ts';
import { token, tokenHelp, tokenOperands } from './token.ts';

export const commands: readonly Command[] = [
  {
    name: 'serve',
    topic: 'broker',
    summary: 'Run a broker on a data folder.',
    details:
      'An option comes from its flag, else from its variables, else from its default.\n' +
      'SIGTERM and SIGINT stop the broker cleanly.',
    operands: [],
    flags: [],
    optionsHelp,
    run: ({ args, environment, terminal, tools }) =>
      serve(args, environment, terminal, tools.version, tools.startBroker),
  },
  status,
  top,
  whoAmI,
  tenants,
  quota,
  bench,
  why,
  lanes,
  workers,
  find,
  tryNow,
  giveUp,
  dead,
  redrive,
  purge,
  push,
  pop,
  ack,
  peek,
  tail,
  queues,
  groups,
  configure,
  pause,
  resume,
  seek,
  due,
  timers,
  remove,
  ephemeral,
  keys,
  get,
  set,
  watch,
  locks,
  streams,
  {
    name: 'inspect',
    topic: 'data folder',
    summary: 'Show what the log of a data folder holds.',
    details: 'Reads only, also on a damaged log. Exit code 1 when there is damage.',
    operands: [],
    flags: inspectFlags,
    run: ({ args, terminal, tools }) => inspect(args, terminal, tools.inspectFolder),
  },
  {
    name: 'verify',
    topic: 'data folder',
    summary: 'Check a data folder and name what is damaged.',
    details: 'Reads everything and checks every checksum; writes nothing. Exit code 1 when something is wrong.',
    operands: [],
    flags: verifyFlags,
    run: ({ args, terminal, tools }) => verify(args, terminal, tools.verifyFolder),
  },
  repairCommand,
  migrateCommand,
  {
    name: 'backup',
    topic: 'data folder',
    summary: 'Copy a data folder, also while a broker serves it.',
    details:
      'Everything that the broker answered before the command began is in the copy. The broker keeps serving meanwhile.\n' +
      'Exit code 0 means that the copy is complete and on disk; after any other code there is no copy.',
    operands: [],
    flags: backupFlags,
    run: ({ args, terminal, tools }) => backup(args, terminal, tools.backUp),
  },
  {
    name: 'restore',
    topic: 'data folder',
    summary: 'Make a data folder of a backup, and check all of it.',
    details:
      'A broker started on the folder continues where the backup ends: later changes are not in it.\n' +
      'Nothing is overwritten. Exit code 0 means that the folder is complete and on disk; after any other code there is none.',
    operands: [],
    flags: restoreFlags,
    run: ({ args, terminal, tools }) => restore(args, terminal, tools.restoreBackup),
  },
  {
    name: 'token',
    topic: 'data folder',
    summary: 'Make, list and revoke tokens for a broker that asks for them.',
    details: 'A broker started with --auth tokens answers only those who send one.',
    operands: tokenOperands,
    flags: [],
    optionsHelp: tokenHelp,
    run: ({ args, terminal, tools }) => token(args, terminal, tools.tokens),
  },
  {
    name: 'cluster',
    topic: 'broker',
    summary: 'Begin a cluster of brokers, and look after it.',
    details: 'Several brokers over one replicated log: any of them answers, and another takes over when one fails.',
    operands: clusterOperands,
    flags: [],
    optionsHelp: clusterHelp,
    run: cluster,
  },
  profile,
  completionCommand(() => commands),
];
