/** The data folder that another broker of the cluster has for a shard, read over the network. */

import type { ClusterReport, KnownNode, LentFile, NodeFacts } from '../../../engine/mod.ts';
import { internalPath } from './peer-headers.ts';
import type { Peers } from './peers.ts';
import { PlainClient } from './plain-client.ts';

/** Most bytes that are read per second, so that the other broker can go on with its work. */
const bytesPerSecond = 100 * 1024 * 1024;
/** Time for which a request is repeated that gets no answer, and the pause between two tries. */
const repeatMs = 30_000;
const againMs = 500;

export type FolderRequest =
  | { readonly op: 'list'; readonly folder: string }
  | { readonly op: 'open'; readonly path: string }
  | { readonly op: 'read'; readonly id: number; readonly position: number; readonly length: number }
  | { readonly op: 'close'; readonly id: number };

interface Answer {
  readonly status: number;
  readonly body: Buffer;
}

export interface PeerFile {
  size(): Promise<number>;
  read(target: Uint8Array, position: number): Promise<number>;
  close(): Promise<void>;
}

export class PeerDisk {
  /** URL of the other broker. */
  readonly location: string;
  readonly #shard: number;
  readonly #client: PlainClient;
  /** When the next bytes may be read, by the monotonic clock. */
  #nextMs = 0;
  #isClosed = false;

  constructor(location: string, shard: number, peers: Peers) {
    this.location = location;
    this.#shard = shard;
    this.#client = new PlainClient(peers);
  }

  async list(folder: string): Promise<string[]> {
    return JSON.parse((await this.#ask({ op: 'list', folder })).body.toString()) as string[];
  }

  /** Rejects with code ENOENT when there is no such file. */
  async open(path: string): Promise<PeerFile> {
    const { status, body } = await this.#ask({ op: 'open', path });
    if (status === 404) throw Object.assign(new Error(`${this.location} has no ${path}`), { code: 'ENOENT' });
    const { id, bytes } = JSON.parse(body.toString()) as LentFile;
    return {
      size: async () => bytes,
      read: async (target, position) => {
        const found = await this.#read(id, position, target.length);
        target.set(found);
        return found.length;
      },
      close: async () => {
        await this.#ask({ op: 'close', id });
      },
    };
  }

  /** The members that the peer knows; none unless it is the leader. */
  async members(self: NodeFacts): Promise<readonly KnownNode[]> {
    const { status, body } = await this.#send('nodes', self);
    return status === 200 ? (JSON.parse(body.toString()) as ClusterReport).nodes : [];
  }

  /** Ends the connection. Requests under way reject. */
  close(): void {
    this.#isClosed = true;
    this.#client.close();
  }

  async #read(id: number, position: number, length: number): Promise<Uint8Array> {
    const waitMs = this.#nextMs - performance.now();
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
    const { status, body } = await this.#ask({ op: 'read', id, position, length });
    if (status !== 200) throw new Error(`${this.location} does not hold the file any more`);
    this.#nextMs = Math.max(this.#nextMs, performance.now() - againMs) + (1000 * body.length) / bytesPerSecond;
    return body;
  }

  async #ask(request: FolderRequest): Promise<Answer> {
    const sinceMs = performance.now();
    for (;;) {
      try {
        const answer = await this.#send('folder', request);
        if (answer.status < 500 && answer.status !== 403) return answer;
        throw new Error(`${this.location} returned ${answer.status}: ${answer.body.toString()}`);
      } catch (error) {
        if (this.#isClosed || performance.now() - sinceMs > repeatMs) throw error;
        await new Promise((resolve) => setTimeout(resolve, againMs));
      }
    }
  }

  #send(what: 'folder' | 'nodes', request: FolderRequest | NodeFacts): Promise<Answer> {
    const body = Buffer.from(JSON.stringify(request));
    const headers = ['Content-Type', 'application/json', 'Content-Length', String(body.length)];
    return new Promise((resolve, reject) => {
      this.#client.send(
        { url: this.location, method: 'POST', target: internalPath(this.#shard, what), client: '', headers, body },
        { replied: (status, _, pieces) => resolve({ status, body: Buffer.concat(pieces) }), lost: reject },
      );
    });
  }
}
