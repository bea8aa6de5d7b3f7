/** Drives the workloads of `benchmarks/python/growth.py`, one line at a time. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { pythonVariables } from '../support/python-environment.ts';
import type { Workload } from './workload.ts';

export async function pythonWorkloads(interpreter: string): Promise<{ workloads: Workload[]; end(): void }> {
  const env = { ...process.env, ...pythonVariables };
  const child = spawn(interpreter, ['-m', 'growth'], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const ask = async (request: unknown) => {
    child.stdin.write(`${JSON.stringify(request)}\n`);
    const { done, value } = await lines.next();
    if (done) throw new Error('the Python workloads have failed');
    return JSON.parse(value);
  };
  const rows: Omit<Workload, 'prepare'>[] = await ask('list');
  const workloads = rows.map(
    (row, at): Workload => ({
      ...row,
      async prepare(data) {
        await ask([at, data.url, data.name, data.n]);
        data.cleanUp = () => ask('close');
        return async () => {
          data.otherCpuUs = await ask('run');
        };
      },
    }),
  );
  return { workloads, end: () => child.stdin.end() };
}
