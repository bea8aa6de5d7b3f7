/** Finds the programs that a child process has started. They are in its process group, unless they are detached. */
import { readdirSync, readFileSync } from 'node:fs';

function isMember(pid: string): boolean {
  try {
    const [state, , group] = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? [];
    return Number(group) === process.pid && state !== 'Z';
  } catch {
    // It has just ended.
    return false;
  }
}

/** The IDs of the running processes in this process's group. Null if the system does not tell. */
export function groupMembers(): ReadonlySet<string> | null {
  if (!isMember('self')) return null;
  return new Set(readdirSync('/proc').filter((name) => /^\d+$/.test(name) && isMember(name)));
}
