/** The memory that the process may use, and how it is divided between buffers and state. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { type BrokerConfig, type OptionName, optionTable } from './option-table.ts';
import { threadCount } from './threads.ts';

const miB = 1024 * 1024;

/** Infinity = none. */
function processLimit(row: RegExp): number {
  if (process.platform !== 'linux') return Number.POSITIVE_INFINITY;
  return Number(row.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? 'Infinity');
}

/** `ulimit -d`. Unlike a container's limit, it counts memory that is allocated and never written. */
function dataLimitBytes(): number {
  return processLimit(/^Max data size +(\d+)/m);
}

/** A shard has up to three threads, each with up to three WebAssembly modules of 10 GB, and `fetch` has one more. */
const shardAddressBytes = 100 * 1024 * miB;

/** What V8 reserves for the compiled code of a thread. It counts towards `ulimit -d`, although little of it is written. */
const codeRangeMiB = { main: 512, underDataLimit: 64 } as const;
/** The main thread with its stacks, and the code of one shard's three threads. */
const reservedDataBytes = (codeRangeMiB.main + 64 + 3 * codeRangeMiB.underDataLimit) * miB;

export function threadLimits(): { readonly codeRangeSizeMb?: number } {
  return Number.isFinite(dataLimitBytes()) ? { codeRangeSizeMb: codeRangeMiB.underDataLimit } : {};
}

/** Node and its threads, without any data. */
function runtimeBytes(shards: number): number {
  const threads = threadCount(shards);
  return (112 + 48 * threads + 4 * (shards - threads)) * miB;
}

function checkDataLimit(shards: number): void {
  const furtherCode = (shards - 1) * 3 * codeRangeMiB.underDataLimit * miB;
  const neededKiB = (reservedDataBytes + furtherCode + 2 * (runtimeBytes(shards) + 32 * miB)) / 1024;
  const limitKiB = dataLimitBytes() / 1024;
  if (limitKiB >= neededKiB) return;
  const message =
    `\`ulimit -d\` is ${limitKiB}: remove it, or raise it to ${neededKiB}. It counts memory that Node reserves and never uses. ` +
    'To limit memory, use --memory-limit-bytes';
  throw Object.assign(new Error(message), { code: 'ENOMEM' });
}

/**
 * Refuses a `ulimit -d` or `-v` that the broker could reach. Some threads start only when a request needs them, and V8 aborts the
 * process if it finds no addresses for a new thread.
 */
export function checkAddressLimit({ memoryLimitBytes, shards }: BrokerConfig): void {
  checkDataLimit(shards);
  const limitKiB = processLimit(/^Max address space +(\d+)/m) / 1024;
  const neededKiB = Math.ceil((shards * shardAddressBytes + (memoryLimitBytes || detectMemoryLimit())) / 1024);
  if (limitKiB >= neededKiB) return;
  const message =
    `\`ulimit -v\` is ${limitKiB}: remove it, or raise it to ${neededKiB}. Node reserves far more addresses than it uses. ` +
    'To limit memory, use --memory-limit-bytes';
  throw Object.assign(new Error(message), { code: 'ENOMEM' });
}

/** The lowest of the machine's memory, the container's limit and half of what Node leaves of the data limit: tables allocate up to twice what they use. */
export function detectMemoryLimit(): number {
  const ofData = Math.max(miB, Math.floor((dataLimitBytes() - reservedDataBytes) / 2));
  return Math.min(totalmem(), process.constrainedMemory() || totalmem(), ofData);
}

/** A machine with more memory has it for the page cache as well. */
const tailBytesMax = 1024 * miB;

/** Defaults of the buffer options under a memory limit. None is above the default in the option table, except for the cache of new messages. */
export function bufferDefaults(limitBytes: number, shards: number): readonly (readonly [OptionName, number])[] {
  const divisors = [
    ['maxBodyBytes', 8],
    ['admissionBytes', 16],
    ['answerBytes', 16],
    ['ephemeralBytes', 8 * shards],
    ['tailBytes', 32 * shards],
    ['coldBytes', 32 * shards],
  ] as const;
  return divisors.map(([name, divisor]) => [
    name,
    Math.min(
      name === 'tailBytes' && Number.isFinite(limitBytes) ? tailBytesMax : optionTable[name].default,
      Math.max(1, Math.floor(limitBytes / divisor / miB)) * miB,
    ),
  ]);
}

/** Memory that is left for the state beside Node, its threads and the buffers. Buffers are rarely full at once, so they count for a third of the limit at most. */
export function stateLimitBytes(config: BrokerConfig): number {
  const { admissionBytes, answerBytes, ephemeralBytes, tailBytes, coldBytes, shards } = config;
  const limit = config.memoryLimitBytes || detectMemoryLimit();
  const buffers = 2 * admissionBytes + answerBytes + shards * (ephemeralBytes + tailBytes + coldBytes);
  return Math.max(limit / 8, limit - runtimeBytes(shards) - Math.min(buffers, limit / 3));
}

/** A connection with a request that waits. */
const connectionBytes = { plain: 24 * 1024, tls: 72 * 1024 } as const;

/** What clients may hold by connecting and waiting. A quarter of the connections is kept for requests that do not wait. */
export function clientLimits(config: BrokerConfig): { connections: number; waiting: number; bodyBytes: number } {
  const limit = config.memoryLimitBytes || detectMemoryLimit();
  const connections = Math.ceil(limit / 4 / connectionBytes[config.tlsCertificate === null ? 'plain' : 'tls']);
  return { connections, waiting: Math.floor(connections * 0.75), bodyBytes: limit / 8 / threadCount(config.shards) };
}

/** Tables normally reserve address space for a million rows. Under a data limit that is not free, so they start small. */
export function tableCapacity(): { readonly rowsAtFirst?: number } {
  return Number.isFinite(dataLimitBytes()) ? { rowsAtFirst: 1024 } : {};
}
