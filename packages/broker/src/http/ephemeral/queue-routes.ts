/** Routes about ephemeral queues beside push and pop: acks, declarations, status, and the switch for all of them. */

import {
  type EphemeralAckBody,
  type EphemeralAcked,
  type EphemeralAckStatus,
  type EphemeralConfigured,
  type EphemeralDeletion,
  type EphemeralMessage,
  type EphemeralReset,
  type EphemeralSwitch,
  limits,
} from '@lanemq/protocol';
import * as v from 'valibot';
import { ephemeralPlace } from '../../answers/mod.ts';
import { ackStatusOf, DeclaredFields, namesOf } from '../../codec/mod.ts';
import { ackStatus, defaultGroup } from '../../core/mod.ts';
import type { EphemeralAckItem } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import type { ErrorFormat } from '../exchange/error-format.ts';
import { generalErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { jsonAnswer, readParameters, replyWith } from '../exchange/read-route.ts';
import { isObject } from '../exchange/small-body.ts';
import { switchEverywhere } from '../forwarding/shard-gate.ts';
import { asksAsQueen } from '../queen-mode.ts';
import { BadEphemeralRequest, ephemeralName, isName, readName } from './names.ts';
import { ephemeralOptions } from './queue-options.ts';
import { routedPart } from './routed-part.ts';

const queueErrors: ErrorFormat = { ...generalErrors, invalidCode: 'ephemeral_bad_request' };

const bodyOptions = { name: 'bad ephemeral body', bytesMax: 64 * 1024, errors: queueErrors };
/** As many acks as a request may have, with their errors. */
const ackOptions = { ...bodyOptions, bytesMax: 8 * 1024 * 1024 };

function refusingBadRequests(exchange: Exchange, run: () => void): void {
  try {
    run();
  } catch (error) {
    if (!(error instanceof BadEphemeralRequest)) throw error;
    exchange.fail('ephemeral_bad_request', error.message);
  }
}

const ackFields = new DeclaredFields(
  'an ack',
  ['id', 'status', 'error'],
  namesOf<EphemeralMessage>({ id: true, partition: true, attempts: true, payload: true }),
);

/** An ephemeral queue has no dead letters, so `dlq` fails the message as an unknown word does. */
function statusOf(word: string, asQueen: boolean): EphemeralAckStatus {
  // Unlike on a durable queue, Queen MQ knows only the words in lower case.
  if (asQueen && !/^[a-z]+$/.test(word)) return 'failed';
  const status = ackStatusOf(word);
  return status === ackStatus.completed ? 'completed' : status === ackStatus.retry ? 'retry' : 'failed';
}

/** Runs once per message, so it uses no schema. */
function readAcks(
  acks: readonly unknown[],
  asQueen: boolean,
): { readonly id: string; readonly item: EphemeralAckItem }[] {
  if (acks.length > limits.ephemeralBatchMax) {
    throw new BadBody(`acks has more than ${limits.ephemeralBatchMax} entries, the limit ephemeralBatchMax`);
  }
  return acks.map((ack: unknown, i) => {
    if (!isObject(ack) || typeof ack['id'] !== 'string') throw new BadBody(`acks[${i}] has no id`);
    const undeclared = ackFields.faultIn(Object.entries(ack));
    if (undeclared !== null) throw new BadBody(`acks[${i}]: ${undeclared}`);
    const { id } = ack;
    const status = ack['status'] ?? 'completed';
    if (typeof status !== 'string') throw new BadBody(`acks[${i}].status must be one of completed, failed, retry`);
    const place = ephemeralPlace(id as string) ?? { incarnation: '', sequence: 0 };
    return { id: id as string, item: { ...place, status: statusOf(status, asQueen) } };
  });
}

const ackBody = field.object({
  queue: ephemeralName,
  acks: v.custom<unknown[]>(Array.isArray, 'acks must be an array'),
  group: v.nullish(ephemeralName),
} satisfies field.Entries<EphemeralAckBody>);

/** POST /api/v1/ephemeral/ack */
export const ackEphemeral = withBody(ackBody, ackOptions, (exchange, body) => {
  const acks = readAcks(body.acks, asksAsQueen(exchange.call));
  const { caller } = exchange;
  const { ephemeral } = exchange.services.engine;
  const items = acks.map(({ item }) => item);
  const acked = ephemeral.ack(caller, routedPart(exchange.call, body.queue), body.group ?? defaultGroup, items);
  const answer = (outcomes: Awaited<typeof acked>): void => {
    if ('ok' in outcomes) exchange.refuse(outcomes);
    else {
      const results = acks.map(({ id }, i) => ({ id, outcome: outcomes[i] }));
      exchange.answerValue(200, { results } satisfies EphemeralAcked);
    }
  };
  if (acked instanceof Promise) void acked.then(answer);
  else answer(acked);
});

const configureBody = field.object(
  { queue: ephemeralName, options: v.nullish(ephemeralOptions, {}) },
  {
    // A response or a row of the list may be changed and sent back.
    extras: (sent) =>
      'tier' in sent
        ? ['tier', 'depth', 'bytes', 'partitions', 'groups', 'followers', 'drops']
        : ['declared', 'namespace'],
  },
);

/** POST /api/v1/ephemeral/configure */
export const configureEphemeral = withBody(configureBody, bodyOptions, (exchange, { queue, options }, sent) => {
  const { engine, supervisor } = exchange.services;
  // Queen MQ uses it only to choose the nodes that hold the queue.
  const namespace = sent['namespace'] ?? (isObject(sent['options']) ? sent['options']['namespace'] : null);
  if (namespace && !asksAsQueen(exchange.call))
    throw new BadBody('an ephemeral queue has no namespace: remove it, or start the broker with --compat queen');
  supervisor.handedOver(exchange);
  const configured: EphemeralConfigured = { queue, options, declared: true };
  const answer = () =>
    jsonAnswer(201, namespace ? { ...configured, options: { ...options, namespace }, namespace } : configured);
  engine.ephemeral.declare(queue, options, replyWith(exchange, answer));
});

/** POST /api/v1/ephemeral/reset */
export const resetEphemeral = withBody(field.object({ queue: ephemeralName }), bodyOptions, (exchange, { queue }) => {
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  engine.ephemeral.reset(
    queue,
    replyWith(exchange, (outcome: Omit<EphemeralReset, 'queue'>) => jsonAnswer(200, { queue, ...outcome })),
  );
});

/** DELETE /api/v1/ephemeral/queue/{queue} */
export function deleteEphemeral(call: Call): void {
  const exchange = exchangeOf(call);
  refusingBadRequests(exchange, () => {
    const queue = readName('queue', call.names[0]);
    const { engine, supervisor } = exchange.services;
    supervisor.handedOver(exchange);
    engine.ephemeral.delete(
      queue,
      replyWith(exchange, (outcome: Omit<EphemeralDeletion, 'queue'>) => jsonAnswer(200, { queue, ...outcome })),
    );
  });
}

/** GET /api/v1/ephemeral/queues */
export function listEphemeral(call: Call): void {
  exchangeOf(call).answerValue(200, call.services.engine.ephemeral.queues(call.caller));
}

/** GET /api/v1/ephemeral/queues/{queue}/depth */
export async function ephemeralDepth(call: Call): Promise<void> {
  const exchange = exchangeOf(call);
  const [queue] = call.names;
  const read = readParameters(exchange, call.query, (parameters) => ({ group: parameters.name('group') }));
  if (read === null) return;
  const depth = isName(queue) ? await exchange.services.engine.ephemeral.depth(call.caller, queue, read.group) : null;
  if (depth === null)
    exchange.fail('ephemeral_queue_not_found', `there is no ephemeral queue ${JSON.stringify(queue)}`);
  else if ('ok' in depth) exchange.refuse(depth);
  else exchange.answerValue(200, depth);
}

function runSwitch(exchange: Exchange, isOn: boolean | null): void {
  const { engine, supervisor } = exchange.services;
  supervisor.handedOver(exchange);
  const reply = replyWith(exchange, (now: { readonly isOn: boolean }) => {
    const body: EphemeralSwitch = { ephemeralEnabled: now.isOn };
    return jsonAnswer(200, isOn === null ? body : { ...body, mirrored: true });
  });
  const change = isOn === null ? {} : { ephemeral: isOn };
  switchEverywhere(exchange, change, () => engine.ephemeral.switch(isOn, reply));
}

/** GET /api/v1/system/ephemeral */
export function showEphemeralSwitch(call: Call): void {
  runSwitch(exchangeOf(call), null);
}

const badSwitch = 'the body must have enabled, true or false';
const switchBody = field.object({ enabled: v.boolean(badSwitch) }, { message: badSwitch });

/** POST /api/v1/system/ephemeral */
export const setEphemeralSwitch = withBody(switchBody, { name: 'bad switch body' }, (exchange, { enabled }) =>
  runSwitch(exchange, enabled),
);
