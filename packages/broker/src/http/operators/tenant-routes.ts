/** Routes about tenants: use, quotas, deletion. But for the use of his own tenant, they are for callers of the default one. */

import { type ErrorBody, limits, type QuotaName, type TenantDeletion } from '@lanemq/protocol';
import * as v from 'valibot';
import { tenantJson, tenantPageJson } from '../../answers/mod.ts';
import { withHint } from '../../codec/mod.ts';
import {
  defaultTenant,
  defaultTenantName,
  noQuota,
  type Refusal,
  tenantNameOf,
  tenantNameRefusal,
} from '../../core/mod.ts';
import type { QuotaChange, TenantList, TenantView } from '../../engine/mod.ts';
import { mergeTenant } from '../../routing/merge/tenants.ts';
import { refuseAccess } from '../access/challenge.ts';
import type { Call, Handler } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { parseBody, withBody } from '../exchange/json-exchange.ts';
import { clamped, errorAnswer, jsonAnswer, readParameters, replyWith } from '../exchange/read-route.ts';
import type { JsonObject } from '../exchange/small-body.ts';

const operatorsOnly: Refusal = {
  ok: false,
  code: 'forbidden',
  message: 'only callers of the default tenant may do this: it concerns other tenants, too',
};

/** A handler for callers of the default tenant, who run the broker; those of named tenants are refused. */
export function forOperators(handler: Handler): Handler {
  const guarded: Handler = (call) => {
    if (call.caller.tenant === defaultTenant) handler(call);
    else refuseAccess(exchangeOf(call), operatorsOnly);
  };
  return Object.assign(guarded, { body: handler.body });
}

const tenantMissing: ErrorBody = { error: 'Tenant not found', code: 'not_found' };

/** GET /api/v1/resources/tenant: use and quota of the caller's tenant; for operators of any, by `tenant`. */
export function showTenant(call: Call): void {
  const exchange = exchangeOf(call);
  const read = readParameters(exchange, call.query, (parameters) => ({ name: parameters.name('tenant') }));
  if (read === null) return;
  if (read.name !== null && call.caller.tenant !== defaultTenant) {
    refuseAccess(exchange, operatorsOnly);
    return;
  }
  const { engine, placement, supervisor, tenants, times } = exchange.services;
  supervisor.handedOver(exchange);
  const reply = replyWith<TenantView | null>(exchange, (tenant) =>
    tenant === null ? errorAnswer(tenantMissing) : jsonAnswer(200, tenantJson(tenant, times)),
  );
  if (read.name !== null) {
    tenants.show(tenantNameOf(read.name), reply);
    return;
  }
  const shards = placement?.shardsOf(exchange.caller, times);
  if (shards) shards.answer(reply, mergeTenant(shards));
  else engine.tenants.show(null, reply);
}

/** GET /api/v1/resources/tenants */
export function listTenants(call: Call): void {
  const exchange = exchangeOf(call);
  const page = readParameters(exchange, call.query, (parameters) => ({
    limit: clamped(parameters.integer('limit'), limits.tenantsPageDefault, limits.tenantsPageMax),
    after: parameters.text('after') ?? '',
  }));
  if (page === null) return;
  const { supervisor, tenants, times } = exchange.services;
  supervisor.handedOver(exchange);
  tenants.list(
    page,
    replyWith<TenantList>(exchange, (list) => jsonAnswer(200, tenantPageJson(list, times))),
  );
}

const deletionFields = field.object(
  { tenant: v.optional(field.string) },
  { extras: ['tenantId'], normalize: ({ tenant, tenantId }) => ({ tenant: tenant ?? tenantId }) },
);
const deletionBody = v.optional(deletionFields, {});

/** DELETE /api/v1/resources/tenant */
export const deleteTenant = withBody(deletionBody, { name: 'bad tenant body' }, (exchange, body) => {
  const sent = readParameters(
    exchange,
    exchange.call.query,
    (parameters) => parameters.name('tenant') ?? parameters.name('tenantId') ?? body.tenant,
  );
  if (sent === null) return;
  if (!sent) throw new BadBody('tenant is required, in the body or as a parameter: the name of the tenant to delete');
  const tenant = tenantNameOf(sent);
  if (tenant === defaultTenantName) {
    exchange.fail('reserved_tenant', 'the default tenant cannot be deleted: delete its queues instead');
    return;
  }
  const { supervisor, tenants } = exchange.services;
  supervisor.handedOver(exchange);
  const toJson = (existed: boolean): TenantDeletion => ({ deleted: true, existed, tenant });
  tenants.delete(
    tenant,
    replyWith(exchange, ({ existed }) => jsonAnswer(200, toJson(existed))),
  );
});

const quotaNames = Object.keys(noQuota) as QuotaName[];

/** Names that mean another quota, by the kind in the body. */
const quotaKinds: Readonly<Record<string, Readonly<Record<string, QuotaName>>>> = {
  messages: {},
  kv: { maxBytes: 'maxKeyBytes' },
  ephemeral: {
    maxBytes: 'maxEphemeralBytes',
    maxQueues: 'maxEphemeralQueues',
    maxMessagesPerSecond: 'maxEphemeralMessagesPerSecond',
  },
};

/** `enabled` grants or denies ephemeral queues: here a tenant is denied them by a quota without room for any. */
function grantOf(sent: JsonObject): JsonObject {
  const { enabled, ...quotas } = sent;
  if (enabled === undefined || sent['kind'] !== 'ephemeral') return sent;
  return enabled === true ? { maxBytes: 0, ...quotas } : { ...quotas, maxBytes: 1 };
}

const kinds = Object.keys(quotaKinds);
const quota = v.nullable(
  field.range('{name} must be a whole number, 0 for no limit, or null for the default of the broker', 0),
);
/** `quotaChange` refuses the undeclared fields, because it knows their other spellings. */
const quotaBody = field.object(
  {
    tenant: v.string('tenant is required: the name of the tenant that gets the quota'),
    kind: v.optional(
      v.picklist(kinds, `kind must be one of ${kinds.join(', ')}: this broker has no other quotas`),
      'messages',
    ),
    ...Object.fromEntries(quotaNames.map((name) => [name, v.optional(quota)])),
  },
  { message: 'the body must be a JSON object with a tenant and its quotas', normalize: grantOf, extras: Object.keys },
);

const quotaOptions = { name: 'bad quota body' };

/** The quotas in a body, by their canonical names. Names may be sent in snake case. */
function quotaChange(sent: JsonObject, aliases: Readonly<Record<string, QuotaName>>): QuotaChange {
  const change: { -readonly [Name in QuotaName]?: number | null } = {};
  for (const [sentName, value] of Object.entries(grantOf(sent))) {
    if (sentName === 'tenant' || sentName === 'kind') continue;
    const camel = sentName.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
    const name = quotaNames.find((each) => each === camel);
    if (!name)
      throw new BadBody(`${withHint(sentName, quotaNames)} is not a quota; expected one of ${quotaNames.join(', ')}`);
    change[aliases[name] ?? name] = parseBody(quota, value, sentName);
  }
  if (Object.keys(change).length === 0) throw new BadBody(`at least one quota is required: ${quotaNames.join(', ')}`);
  return change;
}

/** POST /api/v1/resources/quota */
export const setQuota = withBody(quotaBody, quotaOptions, (exchange, { tenant, kind }, sent) => {
  const badName = tenantNameRefusal(tenant);
  if (badName !== null) throw new BadBody(badName.message);
  const change = quotaChange(sent, quotaKinds[kind]);
  const { supervisor, tenants, times } = exchange.services;
  supervisor.handedOver(exchange);
  tenants.changeQuota(
    tenantNameOf(tenant),
    change,
    replyWith<TenantView>(exchange, (view) => jsonAnswer(200, tenantJson(view, times))),
  );
});
