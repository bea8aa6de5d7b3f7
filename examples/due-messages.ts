/** Delayed messages: list, reschedule and cancel. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const reminders = client.queue<string>('reminders');
await reminders.configure({ forgetAfterSeconds: 3600 });

const [trip, party] = [crypto.randomUUID(), crypto.randomUUID()];
await reminders.partition('trip').push('pack', { transactionId: trip, delayMs: 3_600_000 });
await reminders.partition('party').push('bake a cake', { transactionId: party, dueAt: Date.now() + 86_400_000 });

const { messages } = await reminders.due();
console.log(`delayed: ${messages.map(({ partition }) => partition).join(', ')}`);

await reminders.partition('party').cancelDue(party);
await reminders.partition('trip').moveDue(trip, { delayMs: 500 });

const worker = reminders.limit(1).each();
await worker.consume(({ data }) => console.log(data));
