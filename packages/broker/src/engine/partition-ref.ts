/** A partition as clients name it outside of its queue: by its number, or by its UUID. */
export interface PartitionRef {
  readonly pid: number;
  /** Creation of the partition that the UUID names; 0 = it was named by its number. */
  readonly createdAtUs: number;
}

export interface GroupOnQueue {
  readonly group: string;
  readonly queue: string;
}
