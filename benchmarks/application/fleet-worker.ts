/** A worker of the case `fleet`. For each line of input, it prints the latencies since the previous one, in microseconds. */
import { specifier } from './ten-queues.ts';

const [system, port, names, checkout] = process.argv.slice(2);
const host = '127.0.0.1';
const latencies: number[] = [];

function work({ sent }: { sent: number }): void {
  latencies.push(Number(process.hrtime.bigint() / 1000n) - sent);
}

if (system === 'BullMQ') {
  const { Worker } = await import('bullmq');
  const options = { connection: { host, port: Number(port) } };
  for (const name of names.split(',')) await new Worker(name, async ({ data }) => work(data), options).waitUntilReady();
} else {
  const { App, typed }: typeof import('lanemq/tasks') = await import(specifier('tasks', checkout));
  const { Worker }: typeof import('lanemq/tasks/worker') = await import(specifier('tasks/worker', checkout));
  const app = new App({ url: `http://${host}:${port}`, logger: { ...console, info: () => {} } });
  for (const name of names.split(',')) app.queue(name).task({ name: 'work', input: typed<{ sent: number }>() }, work);
  await new Worker(app).start();
}
process.stdin.on('data', () => process.stdout.write(`[${latencies.splice(0)}]\n`)).on('end', () => process.exit());
