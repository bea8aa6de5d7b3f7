/** Resource usage of a process and all its threads, from the kernel's accounting. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

export interface ProcessUsage {
  /** User and system time, microseconds, in steps of 10 ms. */
  readonly cpuUs: number;
  readonly rssBytes: number;
  /** Largest resident size so far. */
  readonly rssPeakBytes: number;
}

/** The kernel reports times in ticks of 1/100 s on every platform that Node runs on. */
const usPerTick = 10_000;
/** utime and stime are fields 14 and 15 of the line. Index of utime among the fields after the command name and its `)`. */
const userTimeField = 11;

/** The sum of a user time and the system time that follows it. */
function cpuUsAt(pid: number, field: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[field]) + Number(fields[field + 1])) * usPerTick;
}

/** Of the children of this process that have exited (cutime and cstime). */
export function endedChildrenCpuUs(): number {
  return cpuUsAt(process.pid, userTimeField + 2);
}

export function processUsage(pid: number): ProcessUsage {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  return {
    cpuUs: cpuUsAt(pid, userTimeField),
    rssBytes: kilobytesOf(status, 'VmRSS') * 1024,
    rssPeakBytes: kilobytesOf(status, 'VmHWM') * 1024,
  };
}

/** The next read of these files comes from the disk. */
export function evictPageCache(folder: string): void {
  execFileSync('find', [folder, '-type', 'f', '-exec', 'dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';']);
}

/** Bytes that a process has caused to be written to disks. */
export function writtenBytes(pid: number): number {
  return counterIn(`/proc/${pid}/io`, 'write_bytes');
}

/** Disk space of a file, or of all files in a directory. */
export function diskBytes(path: string): number {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return (stats?.blocks ?? 0) * 512;
  return readdirSync(path).reduce((sum, name) => sum + diskBytes(join(path, name)), 0);
}

/** Times that the threads of a process have slept and woken. */
export function wakeUps(pid: number): number {
  const files = readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/status`);
  return files.reduce((sum, file) => sum + counterIn(file, 'voluntary_ctxt_switches'), 0);
}

function counterIn(file: string, name: string): number {
  const match = new RegExp(`^${name}:\\s+(\\d+)$`, 'm').exec(readFileSync(file, 'latin1'));
  if (match === null) throw new Error(`${file} has no ${name}`);
  return Number(match[1]);
}

function kilobytesOf(status: string, name: string): number {
  const match = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(status);
  if (match === null) throw new Error(`/proc has no ${name}`);
  return Number(match[1]);
}

/** Processor time that each thread of a process has used, in microseconds, by its number. That of the main thread is the process's. */
export function threadUsage(pid: number): Map<number, number> {
  const folder = `/proc/${pid}/task`;
  return new Map(
    readdirSync(folder).map((thread) => {
      const [nanoseconds] = readFileSync(`${folder}/${thread}/schedstat`, 'latin1').split(' ');
      return [Number(thread), Number(nanoseconds) / 1000];
    }),
  );
}

/** Empty for a thread that has ended. */
export function threadName(thread: number): string {
  try {
    return readFileSync(`/proc/${thread}/comm`, 'latin1').trim();
  } catch {
    return '';
  }
}
