/** A data directory with files in this subdirectory has been used. */
export const segmentFolder = 'segments';

/**
 * Milliseconds between two checks by an idle broker that its folder and the lock are still in place. A broker that
 * takes over a lock which may have been removed under its holder waits longer than this.
 */
export const folderWatchMs = 500;

/**
 * The broker's data folder is no longer under its name, or lacks entries that were answered. Further writes would be
 * lost, or would harm another folder.
 */
export class FolderLost extends Error {
  readonly code = 'EFOLDERLOST';

  constructor(message: string, options?: { cause: unknown }) {
    super(message, options);
    this.name = 'FolderLost';
  }
}
