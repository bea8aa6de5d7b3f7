/** Enqueues one export per report at a time, and one save after a burst of edits. */
import { App, typed } from 'lanemq/tasks';

const app = new App({ logger: null });
const exportReport = app.queue('report-exports').declare({
  name: 'export_report',
  input: typed<{ report: number }>(),
  unique: { key: ({ report }) => report },
});

async function click(): Promise<void> {
  const ref = await exportReport.enqueue({ report: 7 });
  console.log(ref.isNew ? 'enqueued' : 'already under way');
}

await click();
await click();
await (await exportReport.find(7))?.cancel();
await click();

const history = app.queue('history');
const save = history.declare({
  name: 'save',
  input: typed<{ doc: number; text: string }>(),
  debounce: { key: ({ doc }) => doc, period: '30s', maxWait: '5m' },
});
for (const text of ['H', 'Hello']) await save.enqueue({ doc: 7, text });
for await (const { args } of history.jobs()) console.log((args as { text: string }).text);
await app.close();
