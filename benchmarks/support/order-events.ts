/** Payloads that compress about as well as real order events. */
import { randomInt, randomUUID } from 'node:crypto';

const statuses = ['created', 'paid', 'packed', 'shipped', 'delivered'];
const countries = ['DE', 'FR', 'JP', 'KR', 'US', 'BR'];

/** About 200 bytes as JSON. */
export function orderEvent(number: number) {
  return {
    type: `order.${statuses[randomInt(statuses.length)]}`,
    orderId: randomUUID(),
    number,
    at: new Date().toISOString(),
    items: [{ sku: `SKU-${randomInt(5000)}`, quantity: 1 + randomInt(3) }],
    cents: randomInt(50_000),
    country: countries[randomInt(countries.length)],
  };
}

export type OrderEvent = ReturnType<typeof orderEvent>;

/** An order event of many short fields, with exactly 290 bytes as JSON while its `sequence` has three digits. */
export function fullOrderEvent(number: number) {
  const event = {
    ...orderEvent(number),
    customerId: randomInt(1_000_000),
    currency: 'EUR',
    gift: randomInt(10) === 0,
    sequence: 100,
    coupon: '',
  };
  event.coupon = randomUUID().slice(0, 290 - JSON.stringify(event).length);
  return event;
}

/** As many fields of an order event as fit, as JSON of exactly `bytes` bytes. The last field, `x`, is padding. */
export function orderText(bytes: number): string {
  const fields = Object.entries(fullOrderEvent(randomInt(1_000_000)));
  const text = (x: string): string => JSON.stringify({ ...Object.fromEntries(fields), x });
  while (fields.length > 0 && text('').length > bytes) fields.pop();
  return text('x'.repeat(bytes - text('').length));
}
