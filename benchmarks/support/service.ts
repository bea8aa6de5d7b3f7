/** A `lanemq` command, or another program, that runs until it is stopped. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';

export interface Service {
  readonly pid: number;
  stop(): Promise<void>;
}

export function startService(args: readonly string[], entry: string = brokerEntry): Service {
  const child = spawn(process.execPath, [entry, ...args], { stdio: ['ignore', 'ignore', 'inherit'] });
  killAtExit(child);
  const exit = once(child, 'exit');
  return {
    pid: child.pid as number,
    async stop() {
      child.kill('SIGTERM');
      const [code] = await exit;
      if (code !== 0) throw new Error(`${args[0]} ended with ${code}`);
    },
  };
}
