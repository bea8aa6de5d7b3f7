/** The copy of a stream query that shards exchange. */
import type { StreamQuery } from '../core/mod.ts';

/** What the home shard has under a query's name, for the other shards of a spread source. */
export interface StreamCopy {
  readonly name: string;
  readonly query: StreamQuery | null;
  /** The home shard's stamp at the time. A copy never replaces a query that was registered or reset later. */
  readonly asOf: number;
}
