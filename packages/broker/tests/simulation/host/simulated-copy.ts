/** Copies of data folders between simulated brokers, made while the other one goes on. */

import { createHasher } from '../../../src/codec/mod.ts';
import type { Disk, ReadableDisk } from '../../../src/platform/ports/mod.ts';
import { copyFolder } from '../../../src/storage/backup/folder-copy.ts';
import {
  type Membership,
  readMembership,
  unfinishedCopy,
  writeMembership,
} from '../../../src/storage/folder/membership.ts';
import { segmentFolder } from '../../../src/storage/segments/segment-format.ts';
import { snapshotFolder } from '../../../src/storage/snapshot-file.ts';

const watcher = { signal: new AbortController().signal, status: () => undefined, warn: () => undefined };

/** Does what `eraseFolder` does on real disks, apart from files that no cluster world reads again. */
export async function eraseSimulatedFolder(own: Disk): Promise<void> {
  await clearFolder(own);
  for (const folder of [segmentFolder, snapshotFolder]) await own.syncFolder(folder);
  if ((await own.list('')).includes('cluster.json')) await own.remove('cluster.json');
  await own.syncFolder('');
  await own.remove(unfinishedCopy);
  await own.syncFolder('');
}

async function clearFolder(own: Disk): Promise<void> {
  const mark = await own.open(unfinishedCopy, 'create');
  await mark.close();
  await own.syncFolder('');
  for (const folder of [segmentFolder, snapshotFolder]) {
    await own.makeFolder(folder);
    for (const name of await own.list(folder)) await own.remove(`${folder}/${name}`);
  }
}

/**
 * Does what `copyPeerFolder` does on real disks, in the same order. Simulated folders cannot be renamed, so the files are copied to their
 * places at once, and a file marks the copy as unfinished.
 */
export async function copySimulatedFolder(own: Disk, peer: ReadableDisk, member: string): Promise<Membership> {
  await clearFolder(own);
  const known = await readMembership(peer);
  if (known === null) throw new Error('the other broker belongs to no cluster');
  await copyFolder(peer, own, await createHasher(0, 0), { earlier: null, fullShare: 1 }, watcher);
  for (const folder of [segmentFolder, snapshotFolder]) await own.syncFolder(folder);
  const membership = { ...known, member };
  await writeMembership(own, membership);
  await own.remove(unfinishedCopy);
  await own.syncFolder('');
  return membership;
}
