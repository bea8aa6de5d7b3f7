/** Keeps a report schedule for each customer, and delays a single report. */
import { App, typed } from 'lanemq/tasks';

const app = new App({ logger: null });
const reports = app.queue('customer-reports');
const report = reports.declare({
  name: 'report',
  input: typed<{ customer: string }>(),
  account: ({ customer }) => customer,
});

await report.schedule('report-acme', { customer: 'acme' }, { cron: '0 8 * * 1', timeZone: 'Europe/Rome' });
await report.schedule('report-globex', { customer: 'globex' }, { every: '15m', expires: '5m' });

for await (const { id, cron } of reports.schedules({ account: 'acme' })) console.log(id, cron);
await report.unschedule('report-globex');

const ref = await report.enqueue({ customer: 'acme' }, { delay: '3d' });
await ref.reschedule('5d');
await ref.cancel({ unlessStarted: true });
console.log((await ref.status()).phase);
await app.close();
