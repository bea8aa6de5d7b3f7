/**
 * A replicated log that several brokers share, such as a stream of NATS JetStream: a sequence of frames, each at a place.
 * Places are 1, 2, 3 … without gaps. What a frame holds is no business of the log.
 */
export interface SharedLogEnds {
  /** Place of the oldest frame that is kept; `last + 1` when none is. */
  readonly first: number;
  /** Place of the newest frame; 0 = there never was one. */
  readonly last: number;
  /** Bytes of the frames that are kept, about. */
  readonly bytes: number;
  /** When the oldest frame was stored, in milliseconds since 1970. */
  readonly firstMs?: number;
}

export interface SharedLog {
  /** A recent error from the log's servers, for operators. */
  readonly problem?: string;
  /** Names the log's servers that do not replicate it, while the others serve; '' = there are none. The result may be `maxAgeMs` old. */
  lostReplicas?(maxAgeMs: number): string;
  /** Size at which appends fail, as of the last call of `ends`. */
  readonly bytesMax?: number;
  /**
   * Appends a frame directly behind the place `after`. Resolves when a majority of the log's servers has it on disk. Rejects when
   * another frame is there, when the answer is late, and when the connection is lost: the frame may then be stored, now or
   * later. Appends may be pipelined: the next one names the place that the one before will get.
   */
  append(after: number, frame: Uint8Array): Promise<void>;
  /**
   * Sends a frame to the readers whose newest frame is at `place`, without storing it. It may be lost, late or out of order.
   * False if it could not be sent.
   */
  sendKeepalive(place: number, frame: Uint8Array): boolean;
  /**
   * Hands over the frames behind the place `after`, in order and without gaps, and goes on with new ones until the returned
   * function is called. Only frames that a majority has are handed over. A lost connection is made again without a word. When `take`
   * returns a promise, the next frame comes after it: a reader that is behind must not fill the memory.
   * `failed` is called at most once, when the frame behind `after` is not kept any more, or when the log is gone; nothing is handed over
   * after that. The bytes belong to the receiver.
   */
  read(
    after: number,
    take: (place: number, frame: Uint8Array) => Promise<void> | undefined,
    failed: (error: Error) => void,
    takeKeepalive?: (frame: Uint8Array) => void,
  ): () => void;
  /** The places that are kept. Rejects when no majority answers within a second or two. */
  ends(): Promise<SharedLogEnds>;
  /** Removes the frames before a place, at most all. The next frame gets the place that it would have got. */
  trim(before: number): Promise<void>;
  /** Of a log that has no connection until this is called, and again after `close`. */
  connect?(): void;
  /** Ends the connection. */
  close(): Promise<void>;
}

/** Longest frame that `append` takes, in bytes: with its subject and headers it stays far below the limit of a NATS message, 1 MiB. */
export const frameBytesMax = 256 * 1024;
