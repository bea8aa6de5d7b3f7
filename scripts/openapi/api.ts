/**
 * The operations of the OpenAPI document, as types. Each module is a tag, each interface that it exports is a table in
 * docs/reference, and each member is an operation. A member's comment is its description, and it has these fields:
 *
 *   route                 method and path; a path without a leading slash is under /api/v1
 *   aliases               other paths that behave the same
 *   path, query, header   parameters; path parameters are strings unless listed
 *   body                  the JSON body; the schema on the route's row, if any, takes precedence
 *   200, 201, …           a JSON body, a media type, or null for no body
 *   binary                media types that a successful response can have instead of JSON
 *   errors                statuses beyond those that responses.ts derives from the row
 */

export type { ErrorBody, ErrorBodyV1, ReadingOptions } from '@lanemq/protocol';
export type * as accounts from './operations/accounts.ts';
export type * as administration from './operations/administration.ts';
export type * as consumerGroups from './operations/consumer-groups.ts';
export type * as deadLetters from './operations/dead-letters.ts';
export type * as diagnostics from './operations/diagnostics.ts';
export type * as edgeTables from './operations/edge-tables.ts';
export type * as ephemeral from './operations/ephemeral.ts';
export type * as jobs from './operations/jobs.ts';
export type * as kvAndLocks from './operations/kv-and-locks.ts';
export type * as messages from './operations/messages.ts';
export type * as partitions from './operations/partitions.ts';
export type * as queueV1 from './operations/queue-v1.ts';
export type * as queues from './operations/queues.ts';
export type * as reading from './operations/reading.ts';
export type * as scheduling from './operations/scheduling.ts';
export type * as streams from './operations/streams.ts';
export type * as transactions from './operations/transactions.ts';
