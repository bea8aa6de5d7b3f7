/** Enqueues a reminder for later, moves it, and withdraws it. */
import { App, typed } from 'lanemq/tasks';

const remind = new App().queue('unpaid').declare({ name: 'remind', input: typed<{ order: number }>() });
const ref = await remind.enqueue({ order: 7 }, { delay: '3d' });
console.log((await ref.status()).phase);
await remind.job(ref.id).reschedule('5d'); // Any process can do this with the ID.
await remind.job(ref.id).cancel({ unlessStarted: true });
