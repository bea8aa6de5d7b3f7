/** GET /api/v1/whoami, and /auth/me, where dashboards look for it. */
import { type Access, rolesByAccess, type WhoAmI } from '@lanemq/protocol';
import type { Call } from '../call.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { mayUse } from './identity.ts';

const allAccess = Object.keys(rolesByAccess) as readonly Access[];

export function whoAmI(call: Call): void {
  const { identity, services } = call;
  const { subject, tenant, roles, grants, expiresAtMs } = identity;
  const { version, traceUrl, identifier } = services.options;
  exchangeOf(call).answerValue(200, {
    version,
    authentication: identifier.isStrict,
    subject,
    tenant,
    roles: [...roles],
    ...(grants && { grants: grants.plain.list }),
    ...(grants?.plain.partition && { partition: grants.plain.partition }),
    access: allAccess.filter((access) => mayUse(identity, access)),
    expiresAt: Number.isFinite(expiresAtMs) ? new Date(expiresAtMs).toISOString() : null,
    traceUrl,
  } satisfies WhoAmI);
}
