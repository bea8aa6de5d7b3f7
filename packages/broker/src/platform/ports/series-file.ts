/** The file with figures over time, which lies beside the log. Nothing that was answered depends on it. */
export interface SeriesFile {
  /** The whole file; null when there is none. */
  read(): Promise<Uint8Array | null>;
  /** Writes at a position, without a sync. A missing file is made, with zeros before the position. */
  write(bytes: Uint8Array, position: number): Promise<void>;
}
