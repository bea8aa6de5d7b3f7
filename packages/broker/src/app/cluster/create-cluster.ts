/** Begins a cluster: makes the logs that its brokers share, one for each shard. */

import { resolve } from 'node:path';
import { beginHistory, continuedEnd, continueHistory, historyContinuing } from '../../cluster/history.ts';
import {
  createStreams,
  findStreams,
  type LinkOptions,
  readFirstFrame,
  readSyncSetting,
  streamName,
} from '../../cluster/nats/mod.ts';
import { createHasher, type Hasher } from '../../codec/mod.ts';
import { inventoryOf, type PlacementInventory } from '../../core/mod.ts';
import type { NatsConfig } from '../../platform/config/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { SystemClock } from '../../platform/system/system-clock.ts';
import { SystemRandom } from '../../platform/system/system-random.ts';
import { leaveCluster, markDisagreements } from '../../storage/backup/fork-history.ts';
import {
  listShards,
  MissingShards,
  missingShards,
  refuseFewerShards,
  shardLocation,
  shardsText,
} from '../../storage/backup/shard-folders.ts';
import { readMembership, writeMembership } from '../../storage/folder/membership.ts';
import { StateReplay } from '../../storage/folder/state-replay.ts';
import { verifyLog } from '../../storage/offline.ts';
import { natsSettings } from './nats-settings.ts';

export interface ClusterOrder {
  readonly nats: NatsConfig;
  /** Size limit of each new stream; undefined = as much as fits. */
  readonly streamBytes: number | undefined;
  /** Name of the cluster. */
  readonly name: string;
  /** Servers that keep a copy of the log. */
  readonly replicas: number;
  /** Number of shards; null = as many as the data folder has, else one. A cluster that exists gets those that it lacks. */
  readonly shards: number | null;
  /** Monitoring ports of the servers, to see whether they sync what they confirm; empty = that is not checked. */
  readonly monitors: readonly string[];
  /** The operator vouches that the servers sync. A new cluster needs this, or a monitor for each server. */
  readonly isSyncAssumed?: boolean;
  /** Data folder whose history the cluster continues; null = it begins a new one. No broker may run on the folder. */
  readonly dataFolder: string | null;
}

export interface CreatedCluster {
  /** Streams that were made, in the order of their shards; none if the cluster was complete. */
  readonly streams: readonly string[];
  /** Set when the data directory lacks the first shard: the shards that were seeded. The cluster is not complete yet. */
  readonly seeded?: readonly number[];
  /** False: the cluster already existed. */
  readonly isNew: boolean;
  /** Size at which the smallest of the streams takes no more, in bytes. */
  readonly bytesMax: number;
  readonly replicas: number;
}

/** Idempotent; with a data directory, until a broker has joined. Rejects when the servers cannot be reached, and when one of them does not sync what it confirms. */
export async function createCluster(order: ClusterOrder, log: (text: string) => void): Promise<CreatedCluster> {
  const synced = new Set<string>();
  let servers = order.replicas;
  for (const url of order.monitors) {
    const { server, isAlways, intervalSeconds, clusterSize } = await readSyncSetting(url).catch((error: Error) => {
      throw new UnsyncedServer(error.message);
    });
    synced.add(server);
    servers = Math.max(servers, clusterSize);
    if (isAlways) continue;
    throw new UnsyncedServer(
      `the NATS server ${server} syncs only every ${intervalSeconds} s, and a power loss takes what it confirmed since: set \`sync_interval: always\` in its jetstream block`,
    );
  }
  const { dataFolder, shards } = order;
  const plain = await createHasher(0, 0);
  const numbers = Array.from({ length: shards ?? 1 }, (_, shard) => shard);
  const found = await findStreams(
    linkOf(order, log),
    numbers.map((shard) => streamName(order.name, shard)),
  ).catch(noStream);
  const [first] = found;
  const isNew = first === null || first.frames === 0;
  if (isNew && order.isSyncAssumed !== true && synced.size < servers) {
    throw new UnsyncedServer(
      'a power loss takes acknowledged writes unless every NATS server has `sync_interval: always`, and that was ' +
        `verified for ${synced.size} of ${servers}: give --monitor with the monitoring URL of each server, such ` +
        'as http://n1:8222, or vouch for the setting with --assume-sync',
    );
  }
  if (dataFolder !== null) {
    const missing = await missingShards(resolve(dataFolder));
    // The replica of a lost cluster may lack its last entries. While that cluster exists, the command fails and changes nothing.
    if (isNew && missing.length === 0) await leaveCluster(resolve(dataFolder));
    return continueFolder(order, dataFolder, { isNew, missing }, plain, log);
  }
  const wanted = numbers.filter((shard) => isNew || found[shard] === null);
  if (!isNew && wanted.length === 0) return { isNew, streams: [], bytesMax: first.bytesMax, replicas: first.replicas };
  const begun = isNew ? beginHistory(new SystemClock(), new SystemRandom(), plain) : null;
  return { isNew, ...(await makeStreams(order, wanted, new Map([[0, begun]]), log)) };
}

/**
 * Begins the logs where those of a data folder end. The folder's broker then leads them first, and the others copy it.
 *
 * Directories from `restore --only-shards` each seed their own shards. The first shard comes last: no broker runs another shard
 * before it, so none can begin an empty log for a shard that is yet to be seeded.
 */
async function continueFolder(
  order: ClusterOrder,
  location: string,
  { isNew, missing }: { readonly isNew: boolean; readonly missing: readonly number[] },
  plain: Hasher,
  log: (text: string) => void,
): Promise<CreatedCluster> {
  const disk = new NodeDisk(resolve(location));
  const lock = await disk.lock();
  try {
    const hasFirst = !missing.includes(0);
    const held = (await listShards(disk)).slice(hasFirst ? 0 : 1);
    const diskOf = (shard: number): NodeDisk => new NodeDisk(shardLocation(disk.location, shard));
    // A member's replicas may be older than those of another member.
    if (missing.length > 0 && (await hasJoined(held.map(diskOf)))) throw new MissingShards(disk.location, missing);
    if (!hasFirst && order.shards === null)
      throw new NoFolder(`${disk.location} lacks shard 0, so give the number of all shards with --shards`);
    const least = Math.max(...held, ...missing) + 1;
    const shards = order.shards ?? least;
    await refuseFewerShards(disk, shards);
    if (shards < least)
      throw new NoFolder(`the cluster of ${disk.location} has ${least} shards: give --shards ${least} or more`);
    const logs = new Map<number, ContinuedLog>();
    for (const shard of held) logs.set(shard, await continueLog(diskOf(shard), plain, log));
    const inventories = new Map([...logs].map(([shard, { inventory }]) => [shard, inventory]));
    if (isNew && missing.length === 0 && (await markDisagreements(diskOf(0), inventories)))
      logs.set(0, await continueLog(diskOf(0), plain, log));
    const numbers = Array.from({ length: shards }, (_, shard) => shard);
    const names = numbers.map((shard) => streamName(order.name, shard));
    const link = linkOf(order, log);
    const streams = await findStreams(link, names).catch(noStream);
    // An interrupted run, or the run on another machine, has written some of the first frames. Their histories stay.
    for (const [shard, stream] of streams.entries()) {
      if (stream === null || stream.frames === 0) continue;
      const frame = stream.frames === 1 ? await readFirstFrame(link, names[shard]).catch(noStream) : null;
      const own = logs.get(shard);
      const isElsewhere = own === undefined && (!hasFirst || missing.includes(shard));
      if (isElsewhere && frame !== null && continuedEnd(frame, plain) !== null) continue;
      const history = own && frame ? historyContinuing(own.end, frame, plain) : null;
      const known = history === null ? null : await readMembership(diskOf(shard));
      if (!own || history === null || (known !== null && known.isForked !== true && known.history !== history)) {
        throw new NoStream(
          `the stream ${names[shard]} exists and holds ${stream.frames} frames: another cluster has this name, or this one already exists`,
        );
      }
      logs.set(shard, { ...own, ...continueHistory(own.end, new SystemRandom(), plain, history) });
    }
    const empty = numbers.filter((shard) => (streams[shard]?.frames ?? 0) === 0);
    const unseeded = missing.filter((shard) => empty.includes(shard));
    if (hasFirst && unseeded.length > 0) {
      throw new NoFolder(
        `${disk.location} lacks ${shardsText(unseeded)}: first run this command on each machine that has restored other shards`,
      );
    }
    const begun = new Map([...logs].map(([shard, { frame }]) => [shard, frame]));
    const streamBytes = streams.find((stream) => stream !== null && stream.frames > 0)?.bytesMax ?? order.streamBytes;
    const { bytesMax, replicas } = await makeStreams({ ...order, streamBytes }, empty, begun, log);
    for (const [shard, { membership }] of logs) await writeMembership(diskOf(shard), membership);
    return { isNew: true, streams: names, bytesMax, replicas, ...(!hasFirst && { seeded: held }) };
  } finally {
    await lock.release();
  }
}

/** False for directories that at most this command has made members. */
async function hasJoined(disks: readonly NodeDisk[]): Promise<boolean> {
  const memberships = await Promise.all(disks.map(readMembership));
  return memberships.some((each) => each !== null && (each.genesis !== null || each.mark.epoch > 0));
}

type ContinuedLog = ReturnType<typeof continueHistory> & {
  readonly end: Parameters<typeof continueHistory>[0];
  readonly inventory: PlacementInventory;
};

/** Reads the log of a shard, and makes the first frame of one that continues it. */
async function continueLog(disk: NodeDisk, plain: Hasher, log: (text: string) => void): Promise<ContinuedLog> {
  log(`reading the log in ${disk.location} from end to end`);
  const replay = await StateReplay.over(disk, plain);
  const { lastSequence, damage } = await verifyLog(disk, plain, (...entry) => replay.visit(...entry));
  if (damage.length > 0)
    throw new NoFolder(`the log in ${disk.location} is damaged: ${damage[0].reason}; see \`lanemq repair\``);
  if (lastSequence === 0) throw new NoFolder(`${disk.location} holds no log: without --data a new cluster begins`);
  const end = { sequence: lastSequence, digest: replay.state.digest >>> 0 };
  return { ...continueHistory(end, new SystemRandom(), plain), end, inventory: inventoryOf(replay.state, true) };
}

function linkOf({ nats }: ClusterOrder, log: (text: string) => void): LinkOptions {
  return natsSettings(nats, 'lanemq cluster create', (level, text) => (level === 'info' ? undefined : log(text)));
}

/** @param firstFrames of shards; a broker begins the logs of the others */
async function makeStreams(
  order: ClusterOrder,
  shards: readonly number[],
  firstFrames: ReadonlyMap<number, Uint8Array | null>,
  log: (text: string) => void,
): Promise<Omit<CreatedCluster, 'isNew'>> {
  const { name, replicas, streamBytes } = order;
  const frames = new Map(shards.map((shard) => [streamName(name, shard), firstFrames.get(shard) ?? null]));
  const bytesMax = await createStreams({ ...linkOf(order, log), replicas, streamBytes }, frames).catch(noStream);
  return { streams: [...frames.keys()], bytesMax, replicas };
}

function noStream(error: Error): never {
  throw new NoStream(error.message);
}

class NoFolder extends Error {
  readonly code = 'ENOFOLDER';
  override readonly name = 'NoFolder';
}

class NoStream extends Error {
  readonly code = 'ENOSTREAM';
  override readonly name = 'NoStream';
}

class UnsyncedServer extends Error {
  readonly code = 'EUNSYNCED';
  override readonly name = 'UnsyncedServer';
}
