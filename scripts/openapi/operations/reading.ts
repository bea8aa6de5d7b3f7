import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

export interface Fetch {
  /** Reads up to 1,024 partitions by offset. */
  fetch: { route: 'POST fetch'; body: P.FetchBody; 200: { entries: P.FetchedEntry[] } };
  /** Returns the first `offset` at or after each entry's `timestamp`, or null. */
  fetchOffsets: { route: 'POST fetch/offsets'; body: P.OffsetsBody; 200: { entries: P.FoundOffset[] } };
  /**
   * Lists recently written partitions. Entries are `{queue, since, after, limit}`, with up to 1,000 per page; pass
   * `next` as `after`. Use the first page's `safeTime` as the next `since`, and no write is missed, even if the clock
   * is corrected.
   */
  listChangedPartitions: { route: 'POST partitions/changed'; body: P.ChangedBody; 200: P.ChangedPage };
  /** Reads the messages of many queues in the order of their commits. Pass a page's `cursor` as the next `from`. */
  readFeed: { route: 'POST feed'; body: P.FeedBody; 200: P.FeedResponse; errors: 410 };
}

export interface Events {
  /** Streams a partition as server-sent events. */
  followPartition: Q.EventStream & {
    route: 'GET resources/queues/{queue}/partitions/{partition}/events';
    query: { from?: string };
  };
  /** Streams an ephemeral queue as server-sent events. */
  followEphemeral: Q.EventStream & {
    route: 'GET ephemeral/queues/{queue}/events';
    query: Q.ByPartition & { from?: 'new' | 'all' };
  };
}

export interface Search {
  /**
   * Returns `records` from `offset`, and `next`. Each has a state per group: `consumed`, `dead`, `leased`, `held`, `delayed`,
   * `cancelled` or `ready`. `consumed` has an `outcome` unless it was acked. `groups` has leases, `retryCount`, `lostLeases` and `heldUntil`.
   */
  peek: {
    route: 'GET resources/queues/{queue}/partitions/{partition}/peek';
    query: Q.Limit<'peek'> & Q.ByGroup & { offset?: number };
    200: P.Peek;
  };
  /** Searches messages, newest first. `from` defaults to an hour ago. In a queue without `accountSeparator`, each partition is an `account`. */
  searchMessages: {
    route: 'GET messages';
    query: Q.ByQueue &
      Q.ByPartition &
      Q.ByLabels &
      Q.TimeRange &
      Q.Page<'messages'> & { transactionId?: string; status?: P.MessageStatus; where?: string; account?: string };
    200: P.MessageList;
  };
  /** Returns one message, by `transactionId` or message ID. */
  getMessage: { route: 'GET messages/{partitionId}/{transactionId}'; 200: P.MessageDetail };
}

export interface Traces {
  /** Attaches an event to a message. */
  recordTrace: { route: 'POST traces'; body: P.TraceBody; 201: P.RecordedTrace };
  /** Lists a message's events. */
  listMessageTraces: { route: 'GET traces/{partitionId}/{transactionId}'; query: Q.Page<'traces'>; 200: P.TraceList };
  /** Lists the events with a trace name. */
  listTracesByName: { route: 'GET traces/by-name/{name}'; query: Q.Page<'traces'>; 200: P.TraceList };
  /** Lists trace names. */
  listTraceNames: { route: 'GET traces/names'; query: { limit?: number; offset?: number }; 200: P.TraceNameList };
}
