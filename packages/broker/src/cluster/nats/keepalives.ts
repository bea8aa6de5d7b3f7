/**
 * Keepalives travel as core NATS messages, on a subject that no stream stores.
 *
 *   0 u64 position of the sender's newest frame | 8 frame
 */
import type { NatsConnection, Subscription } from '@nats-io/transport-node';

export const keepaliveSuffix = '.keepalive';
const headerBytes = 8;

export function publishKeepalive(connection: NatsConnection, stream: string, place: number, frame: Uint8Array): void {
  const bytes = Buffer.allocUnsafe(headerBytes + frame.length);
  bytes.writeBigUInt64LE(BigInt(place));
  bytes.set(frame, headerBytes);
  connection.publish(stream + keepaliveSuffix, bytes);
}

export function subscribeToKeepalives(
  connection: NatsConnection,
  stream: string,
  take: (place: number, frame: Uint8Array) => void,
): Subscription {
  return connection.subscribe(stream + keepaliveSuffix, {
    callback: (error, message) => {
      if (error !== null || message.data.length < headerBytes) return;
      const { data } = message;
      take(Number(new DataView(data.buffer, data.byteOffset).getBigUint64(0, true)), data.subarray(headerBytes));
    },
  });
}
