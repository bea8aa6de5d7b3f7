/** Options of a run. They apply to all its cases. */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { payloadBytesMin } from './support/push-request.ts';

export interface BenchOptions {
  /** Names or aliases of the cases, in the order given. */
  readonly cases: readonly string[];
  /** Words that select systems and workloads of the case `sdk`. */
  readonly only: readonly string[];
  /** Length of each phase that runs for a fixed time. */
  readonly seconds: number;
  /** Length of the case `soak`. */
  readonly minutes: number;
  /** Factor on the sizes and durations of the cases `fairness` and `fleet`. */
  readonly scale: number;
  /** Overrides for the values that a case chooses; null = the case's own value. */
  readonly connections: number | null;
  readonly partitions: number | null;
  readonly messages: number | null;
  readonly rate: number | null;
  readonly payloadBytes: number;
  /** True: messages carry transactionIds, like those of the official clients. */
  readonly withIds: boolean;
  /** True: batches are sent as JSON; false: in the SDK's binary encoding. */
  readonly withJson: boolean;
  /** True: the broker asks for tokens, and every request carries one. */
  readonly withTokens: boolean;
  /** Folder in which the brokers' data folders are created. */
  readonly folder: string;
  readonly jsonFile: string | null;
  readonly chartFile: string | null;
  /** Extra arguments for `lanemq serve`, and for node. */
  readonly brokerArgs: readonly string[];
  readonly nodeArgs: readonly string[];
  /** Another built checkout. */
  readonly baseline: string | null;
  /** Paths of Queen MQ's server and of its load generator. */
  readonly queen: string | null;
  readonly qload: string | null;
}

export const usage = (caseLines: readonly string[]): string => `npm run bench -- CASE … [options]

cases
${caseLines.join('\n')}

options
  --seconds N        length of each timed phase (10)
  --connections N    instead of the case's own number of connections
  --partitions N     instead of the case's own number of partitions
  --messages N       instead of the case's own number of messages
  --rate N           cases fleet, isolation, outbox, soak, queen and headline: messages per second
  --minutes N        length of the cases soak and sustained, and of outbox's steady load (30)
  --scale N          cases fairness and fleet: factor on all sizes and durations; queen: on the rates (1)
  --chart FILE       case fairness: also write the flood's chart there, as SVG
  --payload N        bytes of each payload (256); the case application always has 200
  --only WORD        cases application, cluster, fleet, idle, replication, sdk, tasks, python, steps, backlog, fairness, filters, outbox, queen, scaling, throughput, tier, job-logs, job-records, job-options: only the systems or workloads with this in their name; repeatable
  --no-ids           send no transactionIds
  --json-forms       cases baseline, filters and *-vs-redis: send JSON instead of the binary encoding
  --tokens           the broker asks for tokens, and each request carries one
  --folder DIR       where data directories are created (.bench-data)
  --baseline DIR     cases application, baseline, fleet, idle, queen, replication, sdk, backlog, fairness, throughput, ephemeral-members and embedded-start: the built checkout to compare with; scaling: the one to measure
  --queen FILE       case queen: Queen MQ's server
  --qload FILE       case queen: its load generator
  --json FILE        also write the results there
  --broker-args=STR  more arguments of "lanemq serve", separated by spaces
  --node-args=STR    arguments of the broker's node, such as --cpu-prof
`;

/** Null when help was requested. Throws an Error with a text for the user when an option is not accepted. */
export function parseBenchOptions(args: readonly string[], caseIds: readonly string[]): BenchOptions | null {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      seconds: { type: 'string', default: '10' },
      connections: { type: 'string' },
      partitions: { type: 'string' },
      messages: { type: 'string' },
      rate: { type: 'string' },
      minutes: { type: 'string', default: '30' },
      scale: { type: 'string', default: '1' },
      chart: { type: 'string' },
      payload: { type: 'string', default: '256' },
      only: { type: 'string', multiple: true, default: [] },
      'no-ids': { type: 'boolean', default: false },
      'json-forms': { type: 'boolean', default: false },
      tokens: { type: 'boolean', default: false },
      folder: { type: 'string', default: '.bench-data' },
      json: { type: 'string' },
      baseline: { type: 'string' },
      queen: { type: 'string' },
      qload: { type: 'string' },
      'broker-args': { type: 'string', default: '' },
      'node-args': { type: 'string', default: '' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help || positionals.length === 0) return null;
  const unknown = positionals.find((id) => !caseIds.includes(id));
  if (unknown !== undefined) throw new Error(`there is no case "${unknown}"; --help lists them`);
  const folder = resolve(values.folder);
  mkdirSync(folder, { recursive: true });
  return {
    cases: positionals,
    only: values.only,
    seconds: numberIn('seconds', values.seconds, 0.1, 3600),
    connections: optionalIn('connections', values.connections, 1, 4096),
    partitions: optionalIn('partitions', values.partitions, 1, 20_000_000),
    messages: optionalIn('messages', values.messages, 1, 100_000_000),
    rate: optionalIn('rate', values.rate, 1, 1_000_000),
    minutes: numberIn('minutes', values.minutes, 0.5, 10_080),
    scale: numberIn('scale', values.scale, 0.001, 10),
    chartFile: values.chart === undefined ? null : resolve(values.chart),
    payloadBytes: numberIn('payload', values.payload, payloadBytesMin, 1_000_000),
    withIds: !values['no-ids'],
    withJson: values['json-forms'],
    withTokens: values.tokens,
    folder,
    jsonFile: values.json === undefined ? null : resolve(values.json),
    baseline: values.baseline ?? null,
    queen: values.queen ?? null,
    qload: values.qload ?? null,
    brokerArgs: words(values['broker-args']),
    nodeArgs: words(values['node-args']),
  };
}

/** The names that contain one of the words; all names when none does. */
export function chosen(names: string[], words: readonly string[]): string[] {
  const found = names.filter((name) => words.some((word) => name.includes(word)));
  return found.length > 0 ? found : names;
}

function optionalIn(name: string, text: string | undefined, min: number, max: number): number | null {
  return text === undefined ? null : numberIn(name, text, min, max);
}

function numberIn(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (Number.isFinite(value) && value >= min && value <= max) return value;
  throw new Error(`--${name} must be a number from ${min} to ${max}, got "${text}"`);
}

function words(text: string): string[] {
  return text.split(' ').filter((word) => word !== '');
}
