/**
 * `cluster.json` in a data folder: says that the folder belongs to a cluster, and how far it has read the shared log. It may be
 * older than the folder's entries: what is read twice is passed over.
 */

import type { Disk, Random, ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';
import { replaceFile } from '../replace-file.ts';
import type { Genesis } from './open-folder.ts';

const fileName = 'cluster.json';
const version = 1;
/** The file is a few hundred bytes long. */
const bytesMax = 64 * 1024;

/** A broker that decides, as it presents itself to the others. */
export interface Owner {
  /** Name in logs and views. */
  readonly node: string;
  /** Address at which the other brokers reach it. */
  readonly url: string;
  /** Identifies its data folder. */
  readonly member: string;
  /** Identifies the time for which its process has the folder open. */
  readonly run: string;
  /** Milliseconds of silence after which another broker may claim. */
  readonly leaseMs: number;
  /** The same, if its address refuses connections. Missing in earlier releases, which serve reads throughout `leaseMs`. */
  readonly readLeaseMs?: number;
  /** Fingerprint of its key for encrypted queues; '' = it has none. */
  readonly key: string;
  /** Its stamp when it wrote the frame: whoever takes over continues from there. 0 = it did not decide yet. */
  readonly stampUs: number;
}

/** How far a log was read: all that is needed to judge the next frame. */
export interface ReadMark {
  readonly place: number;
  /** Epoch of the newest claim; 0 = there was none. */
  readonly epoch: number;
  /** Number of the next frame that counts. */
  readonly number: number;
}

export interface Membership {
  /** History that the folder holds, see `Frame`. */
  readonly history: number;
  /** Identifies the folder among the members. */
  readonly member: string;
  /** First entry of the history, which a new folder begins with; null = the folder began before the cluster. */
  readonly genesis: Genesis | null;
  /** From here on frames may hold entries that the folder does not have. */
  readonly mark: ReadMark;
  /** Who decided there; null = nobody yet. */
  readonly owner: Owner | null;
  /** The last entry of the shared log at `mark`. Missing in files of earlier releases. */
  readonly sequence?: number;
  /** Fingerprint of the last leader's encryption key; '' = it had none. Missing in files of earlier releases. */
  readonly key?: string;
  /** True when the directory has continued outside the cluster, which it can then never rejoin. */
  readonly isForked?: boolean;
}

/** Null = the folder belongs to no cluster. Rejects with errors of the disk, and when the file is damaged. */
export async function readMembership(disk: ReadableDisk): Promise<Membership | null> {
  let file: ReadableFile;
  try {
    file = await disk.open(fileName, 'read');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return null;
    throw error;
  }
  const bytes = new Uint8Array(bytesMax);
  const length = await file.read(bytes, 0).finally(() => file.close());
  const found = JSON.parse(new TextDecoder().decode(bytes.subarray(0, length))) as Membership & { version: number };
  if (found.version !== version)
    throw new Error(`${fileName} in ${disk.location} has version ${found.version}, which belongs to another release`);
  const { version: _, ...membership } = found;
  return membership;
}

export async function writeMembership(disk: Disk, membership: Membership): Promise<void> {
  const text = JSON.stringify({ version, ...membership }, null, 2);
  await replaceFile(disk, '', fileName, new TextEncoder().encode(`${text}\n`));
}

/** 16 random hexadecimal digits, for a folder or a process. */
export function drawName(random: Random): string {
  const drawn = new Uint8Array(8);
  random.fill(drawn);
  return Array.from(drawn, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** A data directory that contains this name is being filled or deleted, and its other files are of no use. */
export const unfinishedCopy = 'unfinished';
