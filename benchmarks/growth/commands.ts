/** The workloads of the command line. Commands run in this process, since the start of Node would hide their cost. */
import { rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { loadCli } from './built.ts';
import { atOnce, type Fixtures, linear, type Workload } from './workload.ts';

/** `Q` and `N` stand for the name and the size of the data. Returns the output. */
async function lanemq({ url, name, n }: Fixtures, line: string, input: readonly string[] | null): Promise<string[]> {
  const args = line
    .replace(/(?<= )Q\b/g, name)
    .replace(/(?<= )N\b/g, String(n))
    .split(' ');
  const [output, errors]: string[][] = [[], []];
  const terminal = {
    out: (text: string) => void output.push(text),
    err: (text: string) => void errors.push(text),
    columns: null,
    ask: null,
    lines: input && Readable.from(input),
  };
  const code = await (await loadCli()).run([...args, '--url', url], {}, terminal, {});
  if (code !== 0) throw new Error(`lanemq ${line} exited with ${code}: ${errors.join('\n')}`);
  return output.flatMap((text) => text.split('\n'));
}

/** Commands are separated by `;`, or by `|` to pipe. */
function commands(
  lines: string,
  size: number,
  fill: (data: Fixtures) => Promise<unknown>,
  input?: (n: number) => string,
): Workload {
  const pipes = lines.split('; ').map((pipe) => pipe.split(' | '));
  const calls = new Set(pipes.flat().map((line) => `lanemq.${line.split(' ')[0]}`));
  return linear([...calls].join(' '), lines.replaceAll('|', '→'), size, async (data) => {
    await fill(data);
    return async () => {
      for (const pipe of pipes) {
        let piped = input ? data.all.map(input) : null;
        for (const line of pipe) piped = await lanemq(data, line, piped);
      }
    };
  });
}

const deep = (data: Fixtures) => data.messages('deep');
const wide = (data: Fixtures) => data.messages('wide');
const dead = (data: Fixtures) => data.deadLetters();
const jobs = async (data: Fixtures) => {
  await data.queue.configure({ accountSeparator: ':' });
  await data.jobs(data.task(), (n) => ({ account: `a${n}` }));
};

export const commandWorkloads: readonly Workload[] = [
  commands('push Q p', 2000, async () => {}, String),
  commands('pop Q p --limit N | ack', 500, deep),
  commands('pop Q p --limit N | link Q-links --ack', 50, deep),
  commands('peek Q p --limit N; tail Q p --from 1h --limit N', 100, deep),
  commands('tail Q --from 1h --limit N', 1000, wide),
  commands('lanes Q --limit 100; find m1; why Q a1:1', 1000, wide),
  commands('seek Q --group g --to beginning --yes; delete Q --yes --force', 1000, async (data) => {
    await wide(data);
    await data.queue.group('g').subscriptionMode('all').pop();
  }),
  linear('lanemq.export lanemq.import', 'export Q; import Q-copy FILE', 1000, async (data) => {
    await wide(data);
    const file = join(tmpdir(), `lanemq-${process.pid}-${data.name}.jsonl`);
    data.signal.addEventListener('abort', () => rmSync(file, { force: true }));
    return async () => {
      writeFileSync(file, (await lanemq(data, 'export Q', null)).join('\n'));
      await lanemq(data, `import Q-copy ${file}`, null);
    };
  }),
  commands('dead Q --limit 100; dead Q --causes; purge Q --yes', 1000, dead),
  commands('redrive Q', 1000, dead),
  commands('due Q --limit N', 100, (data) => data.messages('wide', { delayMs: 3_600_000 })),
  commands('jobs list --queue Q --limit N', 1000, (data) => data.laneOfJobs()),
  commands('accounts Q --limit 100; jobs cancel --queue Q --all --yes', 1000, jobs),
  commands('tasks; workers; customer pause a; customer resume a; customer erase a --yes', 10, async (data) => {
    await data.app.enqueueMany(
      data.all.map((n) => data.task(`${data.name}-${n}`).prepare({ n }, { account: 'a', delay: '1h' })),
    );
    await data.work();
  }),
  commands('schedules --queue Q --limit N', 100, (data) => {
    const task = data.task();
    return atOnce(data.all, (n) => task.schedule(`s${n}`, { n }, { every: '1h' }));
  }),
  commands('status; queues --limit 1000; groups', 1000, (data) => data.queues()),
  commands('keys Q --limit 100; watch Q --prefix k --limit N', 1000, (data) => data.keys()),
  commands('timers Q --limit N', 100, (data) => data.timers()),
  commands('locks --prefix Q --limit 1000', 1000, (data) => data.locks()),
];
