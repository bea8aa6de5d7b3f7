/** Reads the bodies that have a JSON and a binary form, whichever it is. */
import { isUtf8 } from 'node:buffer';
import { parseIsoTime } from '../../answers/mod.ts';
import {
  type BinaryTools,
  isBinaryAck,
  isBinaryPush,
  isBinaryTransaction,
  type ScannedAck,
  type ScannedPush,
  type ScannedTimers,
  type ScannedTransaction,
  scanAckBody,
  scanBinaryAck,
  scanBinaryPush,
  scanBinaryTransaction,
  scanPushBody,
  scanTimerBody,
  scanTransactionBody,
  type TimerTools,
  unpackWholeZstd,
  unpackZstd,
} from '../../codec/mod.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import { packedPayloadBytes } from './packed-payloads.ts';

const tools: BinaryTools = { isUtf8, unpack: unpackWholeZstd };

/** Tools that unpack no more bytes than the body was charged for. */
function timerTools(body: Uint8Array): TimerTools {
  let bytesLeft = -1;
  return {
    readTime: parseIsoTime,
    isUtf8,
    unpack: (packed, bytesMax) => {
      // Most bodies have nothing to unpack, and are not searched for it.
      if (bytesLeft < 0) bytesLeft = packedPayloadBytes(body);
      if (bytesMax > bytesLeft) return undefined;
      const payload = unpackZstd(packed, bytesMax);
      bytesLeft -= payload?.length ?? 0;
      return payload;
    },
  };
}

export function scanAck(body: Uint8Array, identity: BrokerIdentity): ScannedAck {
  return isBinaryAck(body) ? scanBinaryAck(body, identity, tools) : scanAckBody(body, identity);
}

export function scanPush(body: Uint8Array): ScannedPush {
  return isBinaryPush(body) ? scanBinaryPush(body, tools) : scanPushBody(body, parseIsoTime);
}

export function scanTimers(body: Uint8Array): ScannedTimers {
  return scanTimerBody(body, timerTools(body));
}

export function scanTransaction(body: Uint8Array, identity: BrokerIdentity): ScannedTransaction {
  return isBinaryTransaction(body)
    ? scanBinaryTransaction(body, identity, timerTools(body), tools)
    : scanTransactionBody(body, identity, timerTools(body));
}
