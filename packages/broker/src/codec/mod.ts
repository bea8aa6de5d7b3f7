export { isBinaryAck, scanBinaryAck } from './ack-binary.ts';
export { ackStatusOf, hashAckItems, type ScannedAck, scanAckBody } from './ack-items.ts';
export { scanKvScope, scanStreamAddress, scanTimerPartitions } from './address-scan.ts';
export { decodeAttempt } from './attempt-record.ts';
export { decodeBase64, encodeBase64 } from './base64.ts';
export type { BinaryTools } from './binary-reader.ts';
export { blankErased, blankIdentity, isBlank } from './blanking.ts';
export { BlockReader, hasLinks, recordBytes, visitMessageKeys } from './block-reader.ts';
export { CompressedParts, frameOf, isCompressed, writeCompressedBlock } from './compressed-block.ts';
export { cronPitfall } from './cron-pitfalls.ts';
export { DeclaredFields, namesOf, undeclaredText, withHint } from './declared-fields.ts';
export { type EnqueueLimits, readSeq, type ScannedEnqueue, scanEnqueueBody } from './enqueue-items.ts';
export { type ScannedEphemeralPush, scanEphemeralPush } from './ephemeral-push.ts';
export {
  block,
  blockFlag,
  entryHeader,
  originBytes,
  readU64,
  recordFlag,
  recordHeaderBytes,
  recordType,
  writeU64,
} from './format.ts';
export { createHasher, type Hasher } from './hasher.ts';
export { fieldAt, findField, type PathStep, pathStep } from './json-field.ts';
export { ascii, checkJson, JsonError, JsonScanner } from './json-scanner.ts';
export { findDoubledKey, sameBytes } from './json-text.ts';
export { asciiBytes, ByteWriter, keptBytesMax, literal } from './json-writer.ts';
export { startKernel } from './kernel.ts';
export {
  type ScannedKv,
  scanKvBody,
  scanKvList,
  scanKvPath,
  scanKvWatch,
  scanTransactionKv,
} from './kv-operations.ts';
export type { SealedPayloads } from './link-block.ts';
export { linkBytesMax, lostPayload, ResolvedBlock } from './link-block.ts';
export type { SentLink } from './link-operation.ts';
export { type ScannedLocks, scanLocksBody } from './lock-operations.ts';
export { logEntryHeaderBytes, readLogEntries } from './log-record.ts';
export { isBinaryPush, scanBinaryPush, soleGroupOf, unpackedPushBytes, wantsPushCounts } from './push-binary.ts';
export { hashPushItems, type ScannedPush, scanPushBody } from './push-items.ts';
export { blockCount, isWholeBlock, readRecord, readRecords, recordNames, recordWriters } from './record-bytes.ts';
export type { RecordOutput, RecordSpace } from './record-layout.ts';
export { type ScannedCycle, type StateChange, type StreamCycle, scanCycleBody } from './stream-cycle.ts';
export {
  type ScannedTimers,
  type SentTimerOperation,
  type SentTimerSchedule,
  scanTimerBody,
  type TimerTools,
} from './timer-operations.ts';
export { splitTransactionBatch } from './transaction-batch.ts';
export {
  isBinaryTransaction,
  scanBinaryTransaction,
  unpackedTransactionBytes,
  wantsTransactionCounts,
} from './transaction-binary.ts';
export {
  type ScannedTransaction,
  scanTransactionBody,
  type TransactionItems,
} from './transaction-items.ts';
export { textOf, utf8BytesMax, writeUtf8 } from './utf8.ts';
export { uuidBytes } from './uuid.ts';
export { discard, packZstd, unpackWholeZstd, unpackZstd } from './zstd.ts';
export { type ZstdSize, zstdSize } from './zstd-size.ts';
