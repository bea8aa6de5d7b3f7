/** The shared log in NATS JetStream. Load this folder only for clusters: it brings the client of NATS. */
export {
  createStream,
  createStreams,
  findStreams,
  type NewStream,
  readFirstFrame,
  readSyncSetting,
  type SyncSetting,
  streamName,
} from './create-stream.ts';
export { JetStreamLog, type JetStreamLogOptions, jetStreamLimits } from './jet-stream-log.ts';
export type { LinkOptions } from './nats-link.ts';
