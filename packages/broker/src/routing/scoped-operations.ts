/** The operations on timers and streams of spread queues. */
import type { ListedStream } from '../core/mod.ts';
import type { Reply, StreamCopy, TimerAgendaView, TimerPageRequest, TimerPageView, TimerPlace } from '../engine/mod.ts';
import { idempotent, read, served } from './operation.ts';

export const scopedOperations = {
  timers: served(read('timers'), ({ timers }, page: TimerPageRequest, reply: Reply<TimerPageView>) =>
    timers.list(page, reply),
  ),
  timerCount: served(
    read('timerCount'),
    ({ timers }, { queue, prefix }: { queue: string; prefix: string }, reply: Reply<{ count: number }>) =>
      timers.count(queue, prefix, reply),
  ),
  timerAgenda: served(
    read('timerAgenda'),
    ({ timers }, page: { limit: number; after: TimerPlace | null }, reply: Reply<TimerAgendaView>) =>
      timers.agenda(page.limit, page.after, reply),
  ),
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
