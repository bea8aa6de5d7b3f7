/** Tells the repeat of a conditional append from a rival's append with the same `transactionId`. */
import { recordFlag } from '../../codec/mod.ts';
import { type DecisionContext, pushSlice } from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import { utf8Text } from '../loop/text.ts';

/** Headers that tracing and LaneMQ itself set, which may differ between the tries of one call. */
const incidentalHeader = /^(traceparent|tracestate|baggage|lanemq-.*)$/;

export function contentComparer(host: {
  readonly cipher: PayloadCipher | null;
}): NonNullable<DecisionContext['hasSameContent']> {
  const clear = (bytes: Uint8Array, start: number, end: number, isEncrypted: boolean): Uint8Array | undefined => {
    try {
      return isEncrypted ? host.cipher?.decrypt(bytes, start, end) : bytes.subarray(start, end);
    } catch {
      // Under another key the payloads count as different.
      return undefined;
    }
  };
  return (record, { bytes, slices, encrypted }, item) => {
    const at = (field: number): number => slices[item * pushSlice.stride + field];
    const sent = clear(bytes, at(pushSlice.payloadStart), at(pushSlice.payloadEnd), encrypted?.[item] === 1);
    const wasEncrypted = (record.flags & recordFlag.encrypted) !== 0;
    const stored = clear(record.bytes, record.payloadStart, record.payloadEnd, wasEncrypted);
    if (sent === undefined || sent.length !== stored?.length || sent.some((byte, i) => byte !== stored[i]))
      return false;
    const headers = headersText(bytes, at(pushSlice.headersStart), at(pushSlice.headersEnd));
    return headers === headersText(record.bytes, record.headersStart, record.headersEnd);
  };
}

function headersText(bytes: Uint8Array, start: number, end: number): string {
  const headers = end > start ? Object.entries(JSON.parse(utf8Text(bytes.subarray(start, end)))) : [];
  return JSON.stringify(headers.filter(([name]) => !incidentalHeader.test(name)).sort(([a], [b]) => (a < b ? -1 : 1)));
}
