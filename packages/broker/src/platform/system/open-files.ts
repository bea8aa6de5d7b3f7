/** The limit for open files of this process. Each connection takes one. */
import { readFileSync } from 'node:fs';

/** Files that are kept free of connections, for the data folder and for connections between brokers. */
const otherFiles = 1024;

/**
 * Number of connections that the process has files for: all that it may open but 1024, or half of them if that is more. Infinity where the system does not say
 * how many files that are.
 */
export function connectionsThatFit(): number {
  if (process.platform !== 'linux') return Number.POSITIVE_INFINITY;
  const [, files] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
  return files === undefined
    ? Number.POSITIVE_INFINITY
    : Number(files) - Math.min(otherFiles, Math.ceil(Number(files) / 2));
}
