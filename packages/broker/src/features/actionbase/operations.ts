/** The Actionbase API: edge tables and queue/v1. A tenant has them all in one shard, so no operation has a peer name. */
export * from './queue-operations.ts';
export * from './table-operations.ts';
