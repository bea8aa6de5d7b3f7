/** Routes about consumer groups: list, detail, lagging partitions, positions, delete, move, pause. */

import { type GroupStartBody, limits, type PositionsBody, type SeekBody } from '@lanemq/protocol';
import * as v from 'valibot';
import {
  groupDeletionCountJson,
  groupDeletionJson,
  groupDetailJson,
  groupJson,
  groupMissing,
  groupProgressJson,
  groupStartJson,
  laggingJson,
  positionJson,
  seekCountJson,
  seekJson,
  seekMissingJson,
  type Times,
} from '../../answers/mod.ts';
import type { Refusal, SeekTarget } from '../../core/mod.ts';
import type {
  DeleteGroupOutcome,
  GroupPosition,
  GroupProgress,
  GroupQueue,
  RowsReply,
  SeekOutcome,
  SeekRequest,
} from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { resultErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import {
  beginRead,
  clamped,
  errorAnswer,
  jsonAnswer,
  readPage,
  readParameters,
  replyWith,
} from '../exchange/read-route.ts';
import { isObject } from '../exchange/small-body.ts';
import { filterBody, replaceFilter } from './reading-options.ts';

const lagSecondsDefault = 60;
const groupOptions = { name: 'bad consumer group body' };
const positionsOptions = { ...groupOptions, bytesMax: 16 * 1024 * 1024 };
const seekOptions = { ...groupOptions, errors: resultErrors };

/** The answer of a list. Rows arrive in pieces and are encoded at once, which spreads the work over several turns. */
function rowsReply<Row, End>(
  exchange: Exchange,
  open: string,
  rowJson: (row: Row) => object,
  close: (end: End) => string,
): RowsReply<Row, End> {
  const pieces: Uint8Array[] = [Buffer.from(open)];
  let isFirst = true;
  return {
    caller: exchange.caller,
    rows(rows) {
      if (rows.length === 0) return;
      const text = rows.map((row) => JSON.stringify(rowJson(row))).join(',');
      pieces.push(Buffer.from(isFirst ? text : `,${text}`));
      isFirst = false;
    },
    encode(end) {
      pieces.push(Buffer.from(close(end)));
    },
    send(failure: Refusal | null) {
      if (failure !== null) exchange.refuse(failure);
      else exchange.answerJsonPieces(200, pieces);
    },
  };
}

/** GET /api/v1/consumer-groups */
export function listGroups(call: Call): void {
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, (parameters) =>
    readPage(parameters, limits.groupPartitionsMax, limits.groupPartitionsMax),
  );
  if (page === null || !beginRead(exchange)) return;
  const { times } = exchange.services;
  exchange.queues.groups.list(
    page,
    rowsReply(
      exchange,
      '[',
      (row) => groupJson(row, times),
      () => ']',
    ),
  );
}

/** GET /api/v1/consumer-groups/{group} */
export function describeGroup(call: Call): void {
  const [group] = call.names;
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, (parameters) =>
    readPage(parameters, limits.groupPartitionsDefault, limits.groupPartitionsMax),
  );
  if (page === null || !beginRead(exchange)) return;
  const { engine, times } = exchange.services;
  exchange.queues.groups.describe(
    { group, ...page },
    replyWith<{ readonly queues: readonly GroupQueue[] } | null>(exchange, (found) =>
      found === null
        ? errorAnswer(groupMissing)
        : jsonAnswer(200, groupDetailJson(found.queues, engine.identity, times)),
    ),
  );
}

/** GET /api/v1/consumer-groups/lagging */
export function listLagging(call: Call): void {
  const exchange = exchangeOf(call);
  const filter = readParameters(exchange, call.query, (parameters) => ({
    ...readPage(parameters, limits.groupPartitionsDefault, limits.groupPartitionsMax),
    ageUs: clamped(parameters.integer('minLagSeconds'), lagSecondsDefault, 1e9, 0) * 1_000_000,
  }));
  if (filter === null || !beginRead(exchange)) return;
  const { engine, times } = exchange.services;
  exchange.queues.groups.lagging(
    filter,
    rowsReply(
      exchange,
      '[',
      (row) => laggingJson(row, engine.identity, times),
      () => ']',
    ),
  );
}

/** GET /api/v1/consumer-groups/{group}/queues/{queue}/progress */
export function showProgress(call: Call): void {
  const [group, queue] = call.names;
  const exchange = exchangeOf(call);
  if (!beginRead(exchange)) return;
  const { times } = exchange.services;
  exchange.queues.groups.progress(
    { group, queue },
    replyWith<GroupProgress | null>(exchange, (progress) =>
      progress === null ? errorAnswer(groupMissing) : jsonAnswer(200, groupProgressJson(group, queue, progress, times)),
    ),
  );
}

const positionEntry = field.object(
  {
    queue: field.nonEmpty('{path} must be the name of a queue'),
    partition: v.nullish(
      v.pipe(
        v.string('{path} must be a string'),
        v.transform((name) => name || 'Default'),
      ),
      null,
    ),
  },
  { message: '{path}.queue must be the name of a queue' },
);
const tooManyEntries = (count: number) =>
  `entries has ${count} elements; at most ${limits.positionsMax} are read at a time`;
const positionsBody = field.object(
  {
    consumerGroup: field.nonEmpty('consumerGroup must be the name of a group'),
    entries: v.nullish(field.list(positionEntry, limits.positionsMax, tooManyEntries), null),
  } satisfies field.Entries<PositionsBody>,
  { message: 'consumerGroup must be the name of a group' },
);

/** POST /api/v1/consumer-groups/positions */
export const readPositions = withBody(positionsBody, positionsOptions, (exchange, { consumerGroup, entries }) => {
  if (!beginRead(exchange)) return;
  exchange.queues.groups.positions(
    { group: consumerGroup, entries },
    rowsReply<GroupPosition, { readonly truncated: boolean }>(
      exchange,
      `{"consumerGroup":${JSON.stringify(consumerGroup)},"entries":[`,
      positionJson,
      ({ truncated }) => `],"truncated":${truncated}}`,
    ),
  );
});

/** DELETE /api/v1/consumer-groups/{group}, and …/queues/{queue} */
export function deleteGroup(call: Call): void {
  const [group, queue = null] = call.names;
  const exchange = exchangeOf(call);
  const read = readParameters(exchange, call.query, (parameters) => ({
    keepRegistration: parameters.text('deleteMetadata') === 'false',
    dryRun: parameters.flag('dryRun'),
  }));
  if (read === null) return;
  const { supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  const request = { group, queue, ...read };
  exchange.queues.groups.delete(
    request,
    replyWith<DeleteGroupOutcome>(exchange, (outcome) =>
      jsonAnswer(200, (read.dryRun ? groupDeletionCountJson : groupDeletionJson)(request, outcome)),
    ),
  );
}

const startBody = field.object({ subscriptionTimestamp: field.isoTime } satisfies field.Entries<GroupStartBody>, {
  message: 'the body must be a JSON object with subscriptionTimestamp',
});
const subscriptionBody = v.pipe(
  v.unknown(),
  v.lazy((sent) => (isObject(sent) && 'where' in sent ? filterBody : startBody)),
);

/** POST /api/v1/consumer-groups/{group}/subscription */
export const startGroupFrom = withBody(subscriptionBody, groupOptions, (exchange, body, sent) => {
  const [group] = exchange.call.names;
  if ('where' in body) {
    replaceFilter(exchange, group, body);
    return;
  }
  if (sent['queue'] != null || sent['partition'] != null) {
    throw new BadBody(
      'subscriptionTimestamp applies to all queues of the group: use a seek for one queue or partition',
    );
  }
  exchange.services.supervisor.handedOver(exchange);
  exchange.queues.groups.startFrom(
    group,
    exchange.services.times.stampFrom(Math.max(0, body.subscriptionTimestamp)),
    replyWith<{ readonly changed: number }>(exchange, ({ changed }) =>
      jsonAnswer(200, groupStartJson(group, String(sent['subscriptionTimestamp']), changed)),
    ),
  );
});

const seekFields = field.object(
  {
    dryRun: v.optional(field.boolean, false),
    toEnd: v.nullish(field.boolean),
    toBeginning: v.nullish(field.boolean),
    timestamp: v.nullish(field.isoTime, null),
    offset: v.nullish(field.range('offset must be a whole number of 0 or more: the next message to read', 0), null),
    until: v.nullish(field.isoTime, null),
    afterwards: v.nullish(v.picklist(['resume', 'end'], 'afterwards must be "resume" or "end"')),
  } satisfies field.Entries<SeekBody>,
  // With a misspelt `until`, a replay would be a lasting move.
  { message: 'the body is not a JSON object', unknown: (name) => `a seek has no field ${name}` },
);

function seekOf(body: v.InferOutput<typeof seekFields>, times: Times): Pick<SeekRequest, 'target' | 'until'> {
  const { toEnd, toBeginning, timestamp, offset, until, afterwards } = body;
  const stampOf = (us: number) => times.stampFrom(Math.max(0, us));
  const targets: SeekTarget[] = [];
  if (toEnd) targets.push({ kind: 'end' });
  if (toBeginning) targets.push({ kind: 'beginning' });
  if (timestamp !== null) targets.push({ kind: 'time', stampUs: stampOf(Math.floor(timestamp / 1000) * 1000) });
  if (offset !== null) targets.push({ kind: 'offset', offset });
  if (targets.length === 0) throw new BadBody('Must specify toEnd=true or a timestamp');
  if (targets.length > 1) throw new BadBody('name one of toEnd, toBeginning, timestamp and offset, not several');
  const [target] = targets;
  if (until === null && afterwards) throw new BadBody('afterwards requires until');
  if (until === null) return { target, until };
  if (target.kind === 'end') throw new BadBody('until needs a beginning: timestamp, offset or toBeginning');
  const stampUs = stampOf(until);
  if (target.kind === 'time' && stampUs <= target.stampUs) throw new BadBody('until must be later than timestamp');
  return { target, until: { stampUs, after: afterwards ?? 'resume' } };
}

/** POST /api/v1/consumer-groups/{group}/queues/{queue}/seek, and …/partitions/{partition}/seek */
export const seekGroup = withBody(v.optional(seekFields, { toEnd: true }), seekOptions, (exchange, body) => {
  const [group, queue, name = null] = exchange.call.names;
  const partition = name === '' ? 'Default' : name;
  const { times } = exchange.services;
  const request = { group, queue, partition, ...seekOf(body, times), dryRun: body.dryRun };
  exchange.services.supervisor.handedOver(exchange);
  exchange.queues.groups.seek(
    request,
    replyWith<SeekOutcome>(exchange, (outcome) =>
      outcome.missing === null
        ? jsonAnswer(200, request.dryRun ? seekCountJson(request, outcome) : seekJson(request, outcome, times))
        : errorAnswer(seekMissingJson(request, outcome.missing)),
    ),
  );
});
