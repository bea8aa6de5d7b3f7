/**
 * Interfaces to the host, used by the runtime and the storage. Adapters: `system/` (real host), `storage/` and `log/`
 * (our segments), `tests/simulation` (virtual host).
 */
export {
  type Background,
  type BuiltSnapshot,
  type PackInput,
  type PackJob,
  packRow,
  type SegmentRows,
} from './background.ts';
export type { PayloadCipher } from './cipher.ts';
export type { Disk, DiskFile, DiskSpace, FolderLock, ReadableDisk, ReadableFile, WriteMode } from './disk.ts';
export { type Calendar, type Clock, type ClockFacts, type Random, type Scheduler, tickMs } from './host.ts';
export {
  type EntryDraft,
  type EntryHeader,
  type Log,
  type LogAddress,
  OwnerMoved,
  type ResidentBytes,
  StillConnecting,
  sortedAddressMin,
} from './log.ts';
export type { Memory, SharedHeap } from './memory.ts';
export {
  type ListableStore,
  type ListedObject,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreFault,
} from './object-store.ts';
export type { BlockLocation, BlockScan, FoundId, FoundRecord, RecordIndex } from './record-index.ts';
export type { SeriesFile } from './series-file.ts';
export { frameBytesMax, type SharedLog, type SharedLogEnds } from './shared-log.ts';
