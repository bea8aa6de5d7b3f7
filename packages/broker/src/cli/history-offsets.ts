/** Checks that the offsets of each partition in an export follow each other. Records without offsets take no memory. */
import type { PartitionStart } from './history-file.ts';
import { UsageError } from './values.ts';

function refuse(line: number, partition: string, fault: string): never {
  throw new UsageError(`line ${line}: lane ${partition} ${fault}; pass --renumber to give the records new offsets`);
}

export class OffsetCheck {
  /** The first offset of each partition. */
  readonly starts = new Map<string, number>();
  readonly #next = new Map<string, number>();
  #hasUnnumbered = false;

  /** @throws UsageError */
  start({ partition, logStartOffset }: PartitionStart, line: number): void {
    const start = this.starts.getOrInsert(partition, logStartOffset);
    if (start !== logStartOffset) refuse(line, partition, `starts both at ${start} and at ${logStartOffset}`);
  }

  /** @throws UsageError */
  record(partition: string, offset: number | undefined, line: number): void {
    if (offset === undefined) this.#hasUnnumbered = true;
    else {
      const expected = this.#next.get(partition) ?? this.starts.getOrInsert(partition, offset);
      const fault = offset > expected ? 'has a gap' : 'repeats an offset';
      if (offset !== expected) refuse(line, partition, `${fault}: ${offset} is in the place of ${expected}`);
      this.#next.set(partition, offset + 1);
    }
    if (this.#hasUnnumbered && this.starts.size > 0)
      refuse(line, partition, 'is in a file where only some records have offsets');
  }
}
