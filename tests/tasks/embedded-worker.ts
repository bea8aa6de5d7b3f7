/** An application that runs a worker, and starts a program of its own. */
import { spawn } from 'node:child_process';
import { Worker } from 'lanemq/tasks/worker';
import { app } from './example-tasks.ts';

await new Worker(app, { module: new URL('./example-tasks.js', import.meta.url) }).start();
process.stdout.write(`own ${spawn('sleep', ['600'], { stdio: 'ignore' }).pid}\n`);
