/** GET /api/v1/audit: who changed or destroyed what, in the caller's tenant. */

import { limits } from '@lanemq/protocol';
import { auditPageJson, type Times } from '../../answers/mod.ts';
import { auditIdIndex, type BrokerIdentity, type IdParts, parseId } from '../../core/mod.ts';
import type { AuditList, AuditRequest } from '../../engine/mod.ts';
import { mergeAudit } from '../../routing/merge/tenants.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import type { QueryParameters } from '../exchange/query-parameters.ts';
import { clamped, jsonAnswer, readKnownParameters, replyWith, timeOf } from '../exchange/read-route.ts';

export function showAudit(call: Call): void {
  const exchange = exchangeOf(call);
  const { engine, placement, supervisor, times } = exchange.services;
  const request = readKnownParameters(exchange, call.query, (parameters) =>
    readRequest(parameters, engine.identity, times),
  );
  if (request === null) return;
  supervisor.handedOver(exchange);
  const reply = replyWith<AuditList>(exchange, (list) => jsonAnswer(200, auditPageJson(list, engine.identity, times)));
  const shards = placement?.shardsOf(exchange.caller, times);
  if (shards) shards.answer(reply, mergeAudit(shards, request));
  else engine.tenants.auditEntries(request, reply);
}

function readRequest(parameters: QueryParameters, identity: BrokerIdentity, times: Times): AuditRequest {
  const from = timeOf(parameters, 'from');
  const to = timeOf(parameters, 'to');
  const before = parameters.name('before');
  const bounds = [to === null ? null : times.stampFrom(to), before === null ? null : stampOf(before, identity)];
  const beforeUs = Math.min(...bounds.map((stampUs) => stampUs ?? Number.POSITIVE_INFINITY));
  return {
    limit: clamped(parameters.integer('limit'), limits.auditPageDefault, limits.auditPageMax),
    beforeUs: beforeUs === Number.POSITIVE_INFINITY ? null : beforeUs,
    fromUs: from === null ? null : times.stampFrom(from),
    action: parameters.name('action'),
    subject: parameters.name('subject'),
    outcome: parameters.name('outcome'),
  };
}

function stampOf(id: string, identity: BrokerIdentity): number {
  const parts: IdParts = { stampUs: 0, number: 0, index: 0 };
  const bytes = Buffer.from(id);
  if (parseId(identity, bytes, 0, bytes.length, parts) && parts.index === auditIdIndex) return parts.stampUs;
  throw new BadParameter('before must be the nextBefore of the page before');
}
