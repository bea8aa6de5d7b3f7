/** The operations on streams of spread queues. */
import type { ListedStream } from '../core/mod.ts';
import type { Reply, StreamCopy } from '../engine/mod.ts';
import { idempotent, read, served } from './operation.ts';

export const scopedOperations = {
  streams: served(
    read('streams'),
    ({ streams }, page: { after: string; limit: number }, reply: Reply<readonly ListedStream[]>) =>
      streams.list(page, reply),
  ),
  findStream: served(read('findStream'), ({ streams }, query: string | number, reply: Reply<StreamCopy>) =>
    streams.find(query, reply),
  ),
  adoptStream: served(
    { ...idempotent('adoptStream'), withoutTenant: { changed: false } },
    ({ streams }, copy: StreamCopy, reply: Reply<{ changed: boolean }>) => streams.adopt(copy, reply),
  ),
};
