import { execSync } from 'node:child_process';

/** Stops this process with all its threads, so that nothing renews its leases. */
export function freeze(ms: number): void {
  execSync(`kill -STOP ${process.pid}; sleep ${ms / 1000}; kill -CONT ${process.pid}`);
}
