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
