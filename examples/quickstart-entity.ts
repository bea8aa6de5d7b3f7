import { LaneClient } from 'lanemq/client';

const wallets = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632').queue<number>('balances');
const id = crypto.randomUUID();

await wallets.partition(id).push(50, { expectedOffset: 0 }); // Refused if another writer came first.
await wallets.partition(id).push(-20, { expectedOffset: 1 });

const ledger = wallets.group('ledger').subscriptionMode('all').each().limit(2);
await ledger.consume(({ data }) => console.log('booked', data));

const { records = [] } = (await wallets.fetch(id)).get(id) ?? {};
let balance = 0;
for (const { payload } of records) balance += payload;
console.log('balance', balance);
