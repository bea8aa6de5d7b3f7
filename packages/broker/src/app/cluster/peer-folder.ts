/**
 * Fills the data folder of a broker with a copy of another one's, over the network: for a new broker of a cluster, and for one whose disk was
 * lost, that was away for too long, or whose state went wrong. The other broker goes on meanwhile.
 */

import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createHasher } from '../../codec/mod.ts';
import type { KnownNode, NodeFacts } from '../../engine/mod.ts';
import type { Peers } from '../../http/mod.ts';
import { PeerDisk } from '../../http/mod.ts';
import { OwnerMoved, type ReadableDisk } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { type CopyFacts, copyFolder } from '../../storage/backup/folder-copy.ts';
import { countHeads } from '../../storage/backup/tiered-folder.ts';
import { type Membership, readMembership, unfinishedCopy, writeMembership } from '../../storage/folder/membership.ts';
import { segmentFolder } from '../../storage/segments/segment-format.ts';
import { snapshotFolder } from '../../storage/snapshot-file.ts';

/** Share of the disk that may be in use after the copy. */
const fullShare = 0.85;
/** Interval at which the log tells how far the copy is. */
const tellMs = 10_000;

/** A member that the leader has not heard from for longer is not asked for a copy. */
const liveMs = 10_000;

export interface CopyOrder {
  /** The locked data directory of the shard. */
  readonly disk: NodeDisk;
  readonly shard: number;
  /** Identifies the directory from then on. */
  readonly member: string;
  readonly peers: Peers;
  readonly self: NodeFacts;
  readonly hasBucket: boolean;
  /** Fires when this broker stops, or gives the shard up. */
  readonly signal: AbortSignal;
  log(level: 'info' | 'warn', text: string): void;
  /** Told how far the copy is. */
  progress(text: string): void;
}

/** Copies the leader's data directory or, if that fails, the first follower's that is sound. */
export async function copyFromCluster(leaderUrl: string, order: CopyOrder): Promise<Membership> {
  const { disk, self, signal, log } = order;
  const isSource = ({ url, synced, problem, heardMs }: KnownNode): boolean =>
    url !== leaderUrl && url !== self.url && synced > 0 && problem === '' && heardMs <= liveMs;
  const urls = [leaderUrl];
  const failures: string[] = [];
  for (const url of urls) {
    log('info', `copying the data directory of ${url}`);
    try {
      return await withPeer(url, order, (peer) => copyPeerFolder(peer, order));
    } catch (error) {
      if (signal.aborted) throw new OwnerMoved('the copy was stopped');
      const failure = `the copy from ${url} failed: ${(error as Error).message}`;
      log('warn', failure);
      failures.push(failure);
    }
    if (url !== leaderUrl) continue;
    const members = await reportTo(url, order);
    urls.push(...members.filter(isSource).map((node) => node.url));
  }
  // A directory that is still empty can be filled from the shared log instead.
  if (
    (await disk.list(segmentFolder)).length + (await disk.list(snapshotFolder)).length === 0 &&
    (await readMembership(disk)) === null
  ) {
    await rm(join(disk.location, unfinishedCopy), { recursive: true, force: true });
  }
  throw new Error(failures.join('; '));
}

/** Empties a locked data directory. Until the end, its marker keeps a crash from leaving something that looks whole. */
export async function eraseFolder(disk: NodeDisk): Promise<void> {
  const remove = (name: string): Promise<void> => rm(join(disk.location, name), { recursive: true, force: true });
  await disk.makeFolder(unfinishedCopy);
  await disk.syncFolder('');
  for (const name of await disk.list('')) if (name !== unfinishedCopy && name !== 'lock') await remove(name);
  await disk.syncFolder('');
  await remove(unfinishedCopy);
  await disk.syncFolder('');
}

/** Sends one heartbeat. Resolves with the members that the leader knows, or with none if it does not respond. */
export function reportTo(leaderUrl: string, order: CopyOrder): Promise<readonly KnownNode[]> {
  return withPeer(leaderUrl, order, (peer) => peer.members(order.self)).catch(() => []);
}

async function withPeer<Result>(
  url: string,
  { shard, peers, signal }: CopyOrder,
  use: (peer: PeerDisk) => Promise<Result>,
): Promise<Result> {
  signal.throwIfAborted();
  const peer = new PeerDisk(url, shard, peers);
  const close = (): void => peer.close();
  signal.addEventListener('abort', close);
  try {
    return await use(peer);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

/** Replaces the content of a data folder, which must be locked. Rejects with errors of either disk; the next call begins anew. */
async function copyPeerFolder(peer: ReadableDisk, order: CopyOrder): Promise<Membership> {
  const { disk, member, log } = order;
  // Such a copy could not be opened. While tiering is turned off, other members may already have recalled their messages.
  if (!order.hasBucket && (await countHeads(peer)) > 0) {
    throw new Error(
      'its older messages are in a bucket: give this member that --tier-url, or run lanemq recall on the other',
    );
  }
  const { location } = disk;
  const copy = new NodeDisk(join(location, unfinishedCopy));
  await rm(copy.location, { recursive: true, force: true });
  await copy.makeFolder('');
  await disk.syncFolder('');
  for (const folder of [segmentFolder, snapshotFolder]) await copy.makeFolder(folder);
  // Read before the log: entries that the copy has twice are passed over, and none may be missing.
  const known = await readMembership(peer);
  if (known === null || known.isForked === true) throw new Error(`${peer.location} belongs to no cluster`);
  const facts = await copyAll(peer, copy, order);
  for (const folder of [segmentFolder, snapshotFolder, '']) await copy.syncFolder(folder);
  for (const folder of [snapshotFolder, segmentFolder]) {
    await rm(join(location, folder), { recursive: true, force: true });
    await rename(join(copy.location, folder), join(location, folder));
  }
  const membership = { ...known, member };
  await writeMembership(disk, membership);
  await rm(copy.location, { recursive: true });
  await disk.syncFolder('');
  log('info', `the data directory is a copy of ${peer.location}, up to entry ${facts.lastSequence}`);
  return membership;
}

async function copyAll(peer: ReadableDisk, copy: NodeDisk, { log, progress }: CopyOrder): Promise<CopyFacts> {
  let status = '';
  const timer = setInterval(() => log('info', status), tellMs);
  const watcher = {
    signal: new AbortController().signal,
    status: (text: string) => {
      status = `copying the data of ${peer.location}: ${text}`;
      progress(status);
    },
    warn: (text: string) => log('warn', text),
  };
  watcher.status('opening its files');
  try {
    const { facts } = await copyFolder(peer, copy, await createHasher(0, 0), { earlier: null, fullShare }, watcher);
    return facts;
  } finally {
    clearInterval(timer);
  }
}
