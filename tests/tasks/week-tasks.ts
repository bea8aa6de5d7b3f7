/** The second release of the application in week.extended.test.ts. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, typed } from 'lanemq/tasks';

const say = (line: string): void => void process.stdout.write(`${line}\n`);

export const app = new App();
app.onFailure(({ task, error }) => say(`alert: ${task}: ${error}`));

// A short time stands for the day after which the broker has forgotten a job.
const mail = app.queue('mail', { forgetAfter: '1s' });
const send = mail.task({ name: 'send', formerNames: ['send_mail'], input: typed<{ to: string }>() }, ({ to }) =>
  say(`sent to ${to}`),
);

app.queue('reports').task({ name: 'report', input: typed<{ gate: string }>() }, async ({ gate }) => {
  say('reporting');
  while (!existsSync(gate)) await sleep(20);
  await send.enqueue({ to: 'the boss' });
});

const images = app.queue('images', { lease: '1s', options: { retryDelay: 1 } });
images.task({ name: 'resize', retries: 0 }, () => process.kill(process.pid, 'SIGKILL'));
