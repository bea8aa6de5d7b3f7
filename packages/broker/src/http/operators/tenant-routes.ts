/** Routes about tenants: use, quotas, deletion. But for the use of his own tenant, they are for callers of the default one. */
import { type ErrorBody, limits, type QuotaName, type TenantDeletion } from '@lanemq/protocol';
import { tenantJson, tenantPageJson } from '../../answers/mod.ts';
import {
  defaultTenant,
  defaultTenantName,
  noQuota,
  type Refusal,
  tenantNameOf,
  tenantNameRefusal,
} from '../../core/mod.ts';
import type { QuotaChange, TenantList, TenantView } from '../../engine/mod.ts';
import { refuseAccess } from '../access/challenge.ts';
import type { Call, Handler } from '../call.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { clamped, errorAnswer, jsonAnswer, readParameters, replyWith } from '../exchange/read-route.ts';
import { isObject, type JsonObject, parseJson, SmallBodyExchange } from '../exchange/small-body.ts';
import { withHint } from '../exchange/unknown-names.ts';

const operatorsOnly: Refusal = {
  ok: false,
  code: 'forbidden',
  message: 'only callers of the default tenant may do this: it concerns other tenants, too',
};

/** A handler for callers of the default tenant, who run the broker; those of named tenants are refused. */
export function forOperators(handler: Handler): Handler {
  return (call) => {
    if (call.caller.tenant === defaultTenant) handler(call);
    else refuseAccess(exchangeOf(call), operatorsOnly);
  };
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
  const { supervisor, times } = exchange.services;
  supervisor.handedOver(exchange);
  const { tenants } = read.name === null ? exchange.queues : exchange.services;
  tenants.show(
    read.name === null ? null : tenantNameOf(read.name),
    replyWith<TenantView | null>(exchange, (tenant) =>
      tenant === null ? errorAnswer(tenantMissing) : jsonAnswer(200, tenantJson(tenant, times)),
    ),
  );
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

/** DELETE /api/v1/resources/tenant */
export function deleteTenant(call: Call): void {
  new DeletionExchange(call).start();
}

class DeletionExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad tenant body';

  protected received(body: Uint8Array): void {
    const named = readParameters(this, this.call.query, (parameters) => ({
      tenant: parameters.name('tenant') ?? parameters.name('tenantId'),
    }));
    if (named === null) return;
    const parsed = body.length === 0 ? {} : parseJson(body);
    const fields: JsonObject = isObject(parsed) ? parsed : {};
    const sent = named.tenant ?? fields['tenant'] ?? fields['tenantId'];
    if (typeof sent !== 'string' || sent === '') {
      this.fail('bad_request', 'tenant is required, in the body or as a parameter: the name of the tenant to delete');
      return;
    }
    const tenant = tenantNameOf(sent);
    if (tenant === defaultTenantName) {
      this.fail('reserved_tenant', 'the default tenant cannot be deleted: delete its queues instead');
      return;
    }
    const { supervisor, tenants } = this.services;
    supervisor.handedOver(this);
    const toJson = (existed: boolean): TenantDeletion => ({ deleted: true, existed, tenant });
    tenants.delete(
      tenant,
      replyWith(this, ({ existed }) => jsonAnswer(200, toJson(existed))),
    );
  }
}

/** POST /api/v1/resources/quota */
export function setQuota(call: Call): void {
  new QuotaExchange(call).start();
}

const quotaNames = Object.keys(noQuota) as QuotaName[];

class QuotaExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad quota body';

  protected received(body: Uint8Array): void {
    const fields = parseJson(body);
    if (!isObject(fields)) {
      this.fail('bad_request', 'the body must be a JSON object with a tenant and its quotas');
      return;
    }
    const read = readQuota(fields);
    if (typeof read === 'string') {
      this.fail('bad_request', read);
      return;
    }
    const { supervisor, tenants, times } = this.services;
    supervisor.handedOver(this);
    tenants.changeQuota(
      read.tenant,
      read.change,
      replyWith<TenantView>(this, (tenant) => jsonAnswer(200, tenantJson(tenant, times))),
    );
  }
}

/** Names that mean another quota, by the kind in the body. */
const quotaKinds: ReadonlyMap<string, Readonly<Record<string, QuotaName>>> = new Map([
  ['messages', {}],
  ['kv', { maxBytes: 'maxKeyBytes' }],
  [
    'ephemeral',
    {
      maxBytes: 'maxEphemeralBytes',
      maxQueues: 'maxEphemeralQueues',
      maxMessagesPerSecond: 'maxEphemeralMessagesPerSecond',
    },
  ],
]);

/** `enabled` grants or denies ephemeral queues: here a tenant is denied them by a quota without room for any. */
function grantOf({ enabled, ...quotas }: JsonObject): JsonObject {
  if (enabled === undefined) return quotas;
  return enabled === true ? { maxBytes: 0, ...quotas } : { ...quotas, maxBytes: 1 };
}

/** The quotas in a body, or what is wrong with it. Names may be written in snake case, too. */
function readQuota(fields: JsonObject): { readonly tenant: string; readonly change: QuotaChange } | string {
  const { tenant, kind = 'messages', ...others } = fields;
  if (typeof tenant !== 'string') return 'tenant is required: the name of the tenant that gets the quota';
  const badName = tenantNameRefusal(tenant);
  if (badName !== null) return badName.message;
  // The contract has kinds, in which the same names mean other quotas.
  const namesOfKind = typeof kind === 'string' ? quotaKinds.get(kind) : undefined;
  if (namesOfKind === undefined) {
    return `kind must be one of ${[...quotaKinds.keys()].join(', ')}: this broker has no other quotas`;
  }
  const sent = kind === 'ephemeral' ? grantOf(others) : others;
  const change: { -readonly [Name in QuotaName]?: number | null } = {};
  for (const [sentName, value] of Object.entries(sent)) {
    const camel = sentName.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
    const name = namesOfKind[camel] ?? quotaNames.find((each) => each === camel);
    if (name === undefined)
      return `${withHint(sentName, quotaNames)} is not a quota; expected one of ${quotaNames.join(', ')}`;
    if (value !== null && !(Number.isSafeInteger(value) && (value as number) >= 0)) {
      return `${sentName} must be a whole number, 0 for no limit, or null for the default of the broker`;
    }
    change[name] = value as number | null;
  }
  if (Object.keys(change).length === 0) return `at least one quota is required: ${quotaNames.join(', ')}`;
  return { tenant: tenantNameOf(tenant), change };
}
