/**
 * A shared log in a stream of NATS JetStream. The place of a frame is its sequence in the stream, whose only subject has the stream's name.
 * Appends are pipelined over one connection; NATS answers when a majority of the stream's servers has the frame.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { JetStreamManager, PeerInfo, StreamInfo } from '@nats-io/jetstream';
import type { NatsConnection } from '@nats-io/transport-node';
import type { SharedLog, SharedLogEnds } from '../../platform/ports/mod.ts';
import { AppendChannel } from './append-channel.ts';
import { publishKeepalive } from './keepalives.ts';
import { type LinkOptions, NatsLink } from './nats-link.ts';
import { StreamReader, streamNotFound } from './stream-reader.ts';

export const jetStreamLimits = {
  /** Time that each request but an append has. */
  requestMs: 1500,
  /** Time since the leader of the stream last heard of another server, up to which that one counts as there. Leaders ask once a second. */
  replicaSeenMs: 2500,
  /** Interval at which a process that appends looks where the stream is led, and frames or keepalives that it must have sent meanwhile. */
  leaderLookMs: 10_000,
  leaderLookFrames: 10,
  /** Pause before the leader is moved again: a server that cannot keep it must not get it all the time. */
  leaderMoveMs: 300_000,
  /** Longest wait for the new leader of the stream before appends go on, and the interval at which it is polled. */
  electionMs: 1000,
  electionPollMs: 50,
} as const;

export interface JetStreamLogOptions extends LinkOptions {
  /** Name of the stream, and of its subject. */
  readonly stream: string;
}

export class JetStreamLog implements SharedLog {
  bytesMax = Number.POSITIVE_INFINITY;
  readonly #stream: string;
  readonly #link: NatsLink;
  readonly #log: LinkOptions['log'];
  readonly #looks: NodeJS.Timeout;
  /** When the leader was moved last, by `performance.now()`. */
  #movedMs = Number.NEGATIVE_INFINITY;
  readonly #readers = new Set<StreamReader>();
  #channel: AppendChannel | null = null;
  /** Frames that the channel had stored at the last look. */
  #storedBefore = 0;
  /** Keepalives since then. */
  #keepalives = 0;
  /** From the latest response about the stream. */
  #replicas: readonly PeerInfo[] = [];
  #infoAskedMs = Number.NEGATIVE_INFINITY;
  #manager: { readonly connection: NatsConnection; readonly api: Promise<JetStreamManager> } | null = null;

  /** Connects in the background; until then everything but `read` rejects with the reason. */
  constructor(options: JetStreamLogOptions) {
    this.#stream = options.stream;
    this.#link = new NatsLink(options);
    this.#log = options.log;
    this.#looks = setInterval(() => void this.#lookForLeader(), jetStreamLimits.leaderLookMs);
  }

  get problem(): string {
    return this.#link.problem;
  }

  /** Returns the last known state, and refreshes it in the background. */
  lostReplicas(maxAgeMs: number): string {
    if (performance.now() - this.#infoAskedMs >= maxAgeMs) this.#info().catch(() => undefined);
    const lost = this.#replicas.filter((replica) => !isPresent(replica));
    return lost.map(({ name }) => `the NATS server ${name} does not replicate ${this.#stream}`).join('; ');
  }

  sendKeepalive(place: number, frame: Uint8Array): boolean {
    const connection = this.#link.keepaliveConnection;
    if (connection === null) return false;
    publishKeepalive(connection, this.#stream, place, frame);
    this.#keepalives++;
    return true;
  }

  async append(after: number, frame: Uint8Array): Promise<void> {
    await this.#currentChannel().append(after, frame);
  }

  #currentChannel(): AppendChannel {
    const { connection } = this.#link;
    if (this.#channel?.connection !== connection) {
      this.#channel = new AppendChannel(this.#link, this.#stream);
    }
    return this.#channel;
  }

  read(
    after: number,
    take: (place: number, frame: Uint8Array) => Promise<void> | undefined,
    failed: (error: Error) => void,
    takeKeepalive?: (frame: Uint8Array) => void,
  ): () => void {
    const reader = new StreamReader(after, {
      link: this.#link,
      stream: this.#stream,
      api: () => this.#api(),
      ends: () => this.ends(),
      take,
      takeKeepalive,
      failed: (error) => {
        this.#readers.delete(reader);
        failed(error);
      },
    });
    this.#readers.add(reader);
    return () => {
      this.#readers.delete(reader);
      reader.stop();
    };
  }

  async ends(): Promise<SharedLogEnds> {
    const info = await this.#info().catch((error: Error) => {
      this.#link.noteMajority(false);
      throw error;
    });
    this.#link.noteMajority(hasMajority(info));
    if (!hasMajority(info)) throw new Error('the stream leader cannot reach a majority of the servers');
    this.bytesMax = info.config.max_bytes > 0 ? info.config.max_bytes : Number.POSITIVE_INFINITY;
    const { messages, first_seq, first_ts, last_seq, bytes } = info.state;
    const oldest = messages === 0 ? { first: last_seq + 1 } : { first: first_seq, firstMs: Date.parse(first_ts) };
    return { ...oldest, last: last_seq, bytes };
  }

  async trim(before: number): Promise<void> {
    // Beyond its end, NATS would skip places.
    const { last } = await this.ends();
    const api = await this.#api();
    await api.streams.purge(this.#stream, { seq: Math.min(before, last + 1) });
  }

  /**
   * Asks NATS to lead the stream on the server that this process is connected to, so that appends need no further machine. Whoever appends
   * regularly does it by itself. Appends are paused meanwhile: a leader that steps down drops those in flight without a response.
   *
   * @returns false when nothing was to be done: the stream is led here, or has no copy here
   */
  async leadHere(): Promise<boolean> {
    const { connection } = this.#link;
    const here = connection.info?.server_name;
    const { cluster } = await this.#info();
    if (here === undefined || (cluster?.replicas ?? []).every(({ name }) => name !== here)) return false;
    await this.#currentChannel().whilePaused(() => this.#moveLeader(connection, here));
    this.#log('info', `the stream ${this.#stream} is led by NATS server ${here} from now on`);
    return true;
  }

  async #moveLeader(connection: NatsConnection, to: string): Promise<void> {
    const { requestMs, electionMs, electionPollMs } = jetStreamLimits;
    const request = JSON.stringify({ placement: { preferred: to } });
    const answer = await connection.request(`${this.#link.apiPrefix}.STREAM.LEADER.STEPDOWN.${this.#stream}`, request, {
      timeout: requestMs,
    });
    const { error } = answer.json<{ error?: { description: string } }>();
    if (error !== undefined) throw new Error(error.description);
    let isElected = false;
    const note = ({ cluster }: StreamInfo): void => {
      isElected ||= cluster?.leader === to;
    };
    for (const endMs = performance.now() + electionMs; !isElected && performance.now() < endMs;) {
      // Not awaited: a request sent during the election may get no response.
      this.#info().then(note, () => undefined);
      await pause(electionPollMs);
    }
  }

  async #lookForLeader(): Promise<void> {
    const stored = this.#channel?.stored ?? 0;
    const isWriter = stored - this.#storedBefore + this.#keepalives >= jetStreamLimits.leaderLookFrames;
    this.#storedBefore = stored;
    this.#keepalives = 0;
    if (!isWriter || performance.now() - this.#movedMs < jetStreamLimits.leaderMoveMs) return;
    try {
      if (await this.leadHere()) this.#movedMs = performance.now();
    } catch (error) {
      this.#log('info', `the stream ${this.#stream} stays with its leader: ${(error as Error).message}`);
      this.#movedMs = performance.now();
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#looks);
    for (const reader of this.#readers) reader.stop();
    await this.#link.close();
  }

  async #info(): Promise<StreamInfo> {
    this.#infoAskedMs = performance.now();
    const api = await this.#api();
    const info = await api.streams.info(this.#stream).catch((error: Error & { readonly code?: unknown }) => {
      if (error.code !== streamNotFound) throw this.#link.explain(error);
      const message =
        `stream not found: ${this.#stream}. If NATS has lost its data, recover with lanemq cluster create --data: see ` +
        'docs/operations/high-availability.md. For a new cluster or additional shards, run it without --data';
      this.#link.report(message);
      throw Object.assign(new Error(message), { code: error.code });
    });
    this.#replicas = info.cluster?.replicas ?? [];
    return info;
  }

  #api(): Promise<JetStreamManager> {
    const { connection } = this.#link;
    if (this.#manager?.connection !== connection) {
      const api = this.#link.manager(jetStreamLimits.requestMs);
      this.#manager = { connection, api };
    }
    return this.#manager.api;
  }
}

function isPresent({ active, offline, current }: PeerInfo): boolean {
  // 0 = this very moment, or never.
  return !offline && (active === 0 ? current : active <= jetStreamLimits.replicaSeenMs * 1e6);
}

/** A leader that is cut off believes for another 20 seconds that it leads, but knows when it last heard of the others. */
function hasMajority({ cluster }: StreamInfo): boolean {
  const others = cluster?.replicas ?? [];
  return (others.filter(isPresent).length + 1) * 2 > others.length + 1;
}
