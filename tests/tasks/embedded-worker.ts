/** An application that runs a worker, and starts programs of its own. */
import { execSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Worker as Thread } from 'node:worker_threads';
import { Worker } from 'lanemq/tasks/worker';
import { app } from './example-tasks.ts';

await new Worker(app, { module: new URL('./example-tasks.js', import.meta.url) }).start();
const command = 'sleep 600 >/dev/null 2>&1 & echo $!';
const code = `require('worker_threads').parentPort.postMessage(Number(require('child_process').execSync('${command}')))`;
const [ofThread] = await once(new Thread(code, { eval: true }), 'message');
process.stdout.write(
  `own ${ofThread} ${Number(execSync(command))} ${spawn('sleep', ['600'], { stdio: 'ignore' }).pid}\n`,
);
