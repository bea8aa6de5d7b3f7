/** Makes the stream of a new cluster, and looks whether its servers keep what they confirm. */
import { setTimeout as pause } from 'node:timers/promises';
import { JetStreamApiError, type JetStreamManager, jetstreamManager } from '@nats-io/jetstream';
import { type NatsConnection, nanos, RequestError } from '@nats-io/transport-node';
import { frameBytesMax } from '../ports/mod.ts';
import { type LinkOptions, NatsLink } from './nats-link.ts';
import { streamNotFound } from './stream-reader.ts';

const gibibyte = 1024 ** 3;

export const streamLimits = {
  /** Size at which NATS refuses frames, and the least that is asked for when the servers have less room. */
  bytesMax: 64 * gibibyte,
  bytesMaxLeast: 8 * gibibyte,
  /** Time that the servers have to answer each request. */
  requestMs: 10_000,
  /** Longest wait for servers that have just started, before a smaller stream is tried; and for those of the new stream, before it takes a frame. */
  readyMs: 15_000,
  /** Time for which NATS remembers message ids, which frames do not have; it allows no less. */
  duplicatesMs: 100,
} as const;

/** Error codes of NATS. */
const noCluster = 10_074;
const noPeers = 10_005;
const noRoom: readonly number[] = [noPeers, 10_047];

/** Pause before servers are asked again. */
const againMs = 250;

export interface NewStream extends LinkOptions {
  /** Name of the stream, and of its subject. */
  readonly stream: string;
  /** Servers that keep a copy: 3, or 1 for trying things out. */
  readonly replicas: number;
  /** Null = a broker writes it. */
  readonly firstFrame: Uint8Array | null;
}

/** The stream of a shard. */
export function streamName(clusterName: string, shard: number): string {
  return `${clusterName}-${shard}`;
}

/**
 * Makes a stream with one frame. Rejects when the stream exists. An attempt that was interrupted can be repeated.
 *
 * @returns size at which the stream refuses frames, in bytes: 64 GiB, or less where the servers have less room
 */
export async function createStream(options: NewStream): Promise<number> {
  const { stream, firstFrame } = options;
  const link = new NatsLink(options);
  try {
    await link.attempted();
    checkServer(link.connection);
    const api = await jetstreamManager(link.connection, { checkAPI: false, timeout: streamLimits.requestMs });
    const frames = await frameCount(api, stream);
    if (frames > 0) {
      throw new Error(
        `the stream ${stream} exists and holds ${frames} frames: another cluster has this name, or this one ` +
          'already exists',
      );
    }
    const bytesMax = await addStream(api, options);
    if (firstFrame !== null) {
      await whenReady(performance.now() + streamLimits.readyMs, isWithoutLeader, () =>
        api.jetstream().publish(stream, firstFrame, { expect: { lastSequence: 0 } }),
      );
    }
    return bytesMax;
  } finally {
    await link.close();
  }
}

/** Frames that each of some streams ever got; 0 = it is empty or does not exist. */
export async function countFrames(options: LinkOptions, streams: readonly string[]): Promise<number[]> {
  const link = new NatsLink(options);
  try {
    await link.attempted();
    const api = await jetstreamManager(link.connection, { checkAPI: false, timeout: streamLimits.requestMs });
    return await Promise.all(streams.map((stream) => frameCount(api, stream)));
  } finally {
    await link.close();
  }
}

/** Refuses servers that could not be used. All of a cluster should be alike. */
function checkServer({ info }: NatsConnection): void {
  const { version = '', max_payload = 0 } = info ?? {};
  const [major, minor] = version.split('.').map(Number) as [number, number];
  if (major < 2 || (major === 2 && minor < 11))
    throw new Error(`NATS ${version} is too old: clusters need 2.11 or newer`);
  // Beside the frame, a message holds its headers.
  if (max_payload < 2 * frameBytesMax) {
    throw new Error(
      `NATS takes messages of at most ${max_payload} bytes: set max_payload to ${2 * frameBytesMax} or more; its default is 1 MB`,
    );
  }
}

/** Frames that a stream ever got; 0 = it is empty or does not exist. */
async function frameCount(api: JetStreamManager, stream: string): Promise<number> {
  try {
    return (await api.streams.info(stream)).state.last_seq;
  } catch (error) {
    if (error instanceof JetStreamApiError && error.code === streamNotFound) return 0;
    throw error;
  }
}

/** True while servers that have just started do not know of each other yet, or one of them is away. */
function isOffline(error: unknown): boolean {
  return error instanceof JetStreamApiError && error.code === noPeers && error.message.includes('offline');
}

/** True while the servers of a new stream have not chosen the one that takes its frames: nobody answers. */
function isWithoutLeader(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : null;
  return cause instanceof RequestError && cause.isNoResponders();
}

/** Sends a request again while it fails because servers are not ready, until `untilMs` on the clock of `performance`. */
async function whenReady(
  untilMs: number,
  isUnready: (error: unknown) => boolean,
  send: () => Promise<unknown>,
): Promise<void> {
  for (;;) {
    try {
      await send();
      return;
    } catch (error) {
      if (!isUnready(error) || performance.now() >= untilMs) throw error;
      await pause(againMs);
    }
  }
}

async function addStream(api: JetStreamManager, { stream, replicas }: NewStream): Promise<number> {
  const readyUntilMs = performance.now() + streamLimits.readyMs;
  for (let bytesMax: number = streamLimits.bytesMax; ; bytesMax /= 2) {
    try {
      await whenReady(readyUntilMs, isOffline, () =>
        api.streams.add({
          name: stream,
          description: 'Log of a LaneMQ cluster. Its brokers trim it; nobody else may remove anything.',
          subjects: [stream],
          storage: 'file',
          num_replicas: replicas,
          max_bytes: bytesMax,
          discard: 'new',
          deny_delete: true,
          duplicate_window: nanos(streamLimits.duplicatesMs),
        }),
      );
      return bytesMax;
    } catch (error) {
      if (error instanceof JetStreamApiError && error.code === noCluster) {
        throw new Error(
          `this NATS server is standalone, and cannot keep ${replicas} copies of the log: give --replicas 1 for ` +
            `development, or join ${replicas} servers to a cluster`,
        );
      }
      const isTooLarge = error instanceof JetStreamApiError && noRoom.includes(error.code);
      if (!isTooLarge) throw error;
      if (bytesMax <= streamLimits.bytesMaxLeast) {
        throw new Error(
          `NATS cannot keep a stream of ${bytesMax / gibibyte} GiB on ${replicas} servers: ${error.message}. Start enough servers, with more max_file_store`,
        );
      }
    }
  }
}

export interface SyncSetting {
  readonly server: string;
  /** True when the server syncs what it confirms (`sync_interval: always`). */
  readonly isAlways: boolean;
  /** Otherwise a power loss takes what was confirmed in that time. */
  readonly intervalSeconds: number;
}

/**
 * Reads how a NATS server syncs, which its clients cannot see.
 *
 * @param monitorUrl address of the monitoring port of the server, such as `http://n1:8222`
 */
export async function readSyncSetting(monitorUrl: string): Promise<SyncSetting> {
  const answer = await fetch(new URL('/varz', monitorUrl), { signal: AbortSignal.timeout(streamLimits.requestMs) });
  if (!answer.ok)
    throw new Error(`${monitorUrl} returned ${answer.status}: is it the monitoring port of a NATS server?`);
  const { server_name, jetstream } = (await answer.json()) as {
    server_name?: string;
    jetstream?: { config?: { sync_interval?: number; sync_always?: boolean } };
  };
  const config = jetstream?.config;
  if (config === undefined) throw new Error(`the NATS server at ${monitorUrl} runs without JetStream`);
  return {
    server: server_name ?? monitorUrl,
    isAlways: config.sync_always === true,
    intervalSeconds: (config.sync_interval ?? 0) / 1e9,
  };
}
