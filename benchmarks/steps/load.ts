/** What the TypeScript programs of the case `steps` share. Each measures one system, and prints the result as JSON. */
import { median } from '../fairness/target.ts';

export const stepsPerJob = 10;
export const url = process.env['BENCH_URL'] ?? '';
export const callers = Number(process.env['BENCH_CALLERS']);
export const seconds = Number(process.env['BENCH_SECONDS']);
export const warmUpSeconds = Math.min(5, seconds);
const warmUpChildren = 2000;

export function report(result: unknown): void {
  process.stdout.write(`${JSON.stringify(result)}\n`);
}

/** Each caller starts a job, checks its result and starts the next. Reports steps per second. */
export async function measureSteps(run: (number: number) => Promise<number>): Promise<void> {
  async function rate(forSeconds: number): Promise<number> {
    const startMs = performance.now();
    let jobs = 0;
    async function call(): Promise<void> {
      while (performance.now() < startMs + forSeconds * 1000) {
        const number = jobs++;
        const result = await run(number);
        if (result !== number + stepsPerJob) throw new Error(`job ${number} returned ${result}`);
      }
    }
    await Promise.all(Array.from({ length: callers }, call));
    return (jobs * stepsPerJob * 1000) / (performance.now() - startMs);
  }
  await rate(warmUpSeconds);
  report(await rate(seconds));
}

/** Each child returns its index, and the parent their sum. Reports the seconds for each size in `BENCH_CHILDREN`. */
export async function measureChildren(run: (children: number) => Promise<number>): Promise<void> {
  async function time(children: number): Promise<number> {
    const startMs = performance.now();
    const sum = await run(children);
    if (sum !== (children * (children - 1)) / 2) throw new Error(`${children} children returned the sum ${sum}`);
    return (performance.now() - startMs) / 1000;
  }
  await time(warmUpChildren);
  const results: number[] = [];
  for (const children of JSON.parse(process.env['BENCH_CHILDREN'] ?? '[]') as number[]) {
    const rounds = [await time(children)];
    if (children <= 10_000) rounds.push(await time(children), await time(children));
    results.push(median(rounds));
  }
  report(results);
}
