/**
 * New transactionIds: UUIDs of version 7, so that later ids sort behind earlier ones (to the millisecond).
 */
import { idsFrom, uuidText } from './id-series.ts';

/** Random bytes drawn in one piece: a draw per id would cost more than the rest of its making. */
const pool = new Uint8Array(4096);
const view = new DataView(pool.buffer);
const idBytes = 16;
let poolAt = pool.length;

/**
 * A new UUIDv7 in lower-case text; 74 of its bits are random.
 *
 * @example
 * const transactionId = newTransactionId();
 * await client.queue('orders').push({ orderId: 9137 }, { transactionId });
 */
export function newTransactionId(): string {
  return uuidText(pool, drawId());
}

/**
 * Generates the IDs of one call. Up to 256 share their time and 66 random bits, and count up in the last byte, from a random
 * value. They cost less to make, and compress better in the broker's log.
 */
export function transactionIdSeries(): () => string {
  let idOf: (number: number) => string;
  let first = 0;
  let count = 0;
  return () => {
    if (count % 256 === 0) {
      const at = drawId();
      first = pool[at + idBytes - 1];
      pool[at + idBytes - 1] = 0;
      idOf = idsFrom(pool, at);
    }
    return idOf((first + count++) % 256);
  };
}

/** Returns the position of a new ID in the pool. */
function drawId(): number {
  if (poolAt + idBytes > pool.length) {
    crypto.getRandomValues(pool);
    poolAt = 0;
  }
  const at = poolAt;
  poolAt += idBytes;
  const nowMs = Date.now();
  view.setUint16(at, Math.floor(nowMs / 2 ** 32));
  view.setUint32(at + 2, nowMs >>> 0);
  // Version and variant.
  pool[at + 6] = 0x70 | (pool[at + 6] & 0x0f);
  pool[at + 8] = 0x80 | (pool[at + 8] & 0x3f);
  return at;
}
