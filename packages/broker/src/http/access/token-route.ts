/** POST /api/v1/tokens: a short-lived token with a part of the caller's rights. */
import { grantsFault, type IssuedToken, isNamePattern, limits, parseGrant, type TokenBody } from '@lanemq/protocol';
import * as v from 'valibot';
import { defaultTenantName, type Refusal } from '../../core/mod.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import { refuseAccess } from './challenge.ts';
import { type Identity, mayUse, scopeDenied } from './identity.ts';
import { tenantWanted } from './tenancy.ts';

const badGrants = 'grants must be a list such as ["read:orders"]';
const badPartition = `partition must be a name, or a prefix followed by *, of at most ${limits.nameBudgetBytes} bytes`;
const { issuedTokenSecondsDefault: secondsDefault, issuedTokenSecondsMax: secondsMax } = limits;

const tokenBody = field.object(
  {
    grants: v.array(v.string(badGrants), badGrants),
    // Null is refused: from a failed lookup, it would give a token for all partitions.
    partition: v.optional(
      v.pipe(
        v.string(badPartition),
        v.check(isNamePattern, badPartition),
        v.maxBytes(limits.nameBudgetBytes, badPartition),
      ),
    ),
    ttlSeconds: v.nullish(
      field.range(`ttlSeconds must be a whole number from 1 to ${secondsMax}`, 1, secondsMax),
      secondsDefault,
    ),
  } satisfies field.Entries<TokenBody>,
  // With a misspelt `partition`, the token would cover all.
  { message: badGrants, unknown: (name) => `a token has no field ${name}` },
);

const alreadyIssued: Refusal = { ok: false, code: 'scope_denied', message: 'a short-lived token cannot issue tokens' };

/** Throws `BadBody` for a grant that cannot be given at all. */
function issueRefusal(identity: Identity, grants: readonly string[]): Refusal | null {
  if (identity.issuedAtMs !== undefined) return alreadyIssued;
  const fault = grantsFault(grants);
  if (fault !== null) throw new BadBody(fault);
  for (const { action, pattern } of grants.flatMap((grant) => parseGrant(grant) ?? [])) {
    if (action !== 'push' && action !== 'read')
      throw new BadBody(`a short-lived token can have push and read, not ${action}`);
    const isHeld =
      identity.grants?.allows(action, pattern) ?? mayUse(identity, action === 'push' ? 'write-only' : 'read-only');
    if (!isHeld) return scopeDenied(`the grant ${action}:${pattern}`);
  }
  return null;
}

export const issueToken = withBody(
  tokenBody,
  { name: 'bad token body' },
  (exchange, { grants, partition = null, ttlSeconds }) => {
    const { call, request, response, services } = exchange;
    const { identity } = call;
    const { identifier, trustsTenantHeader } = services.options;
    const refusal = issueRefusal(identity, grants);
    // The token names even the default tenant, or its holder could choose another with the header.
    const tenant = tenantWanted(call) ?? (trustsTenantHeader ? defaultTenantName : null);
    const expiresAtMs = Math.min(Date.now() + ttlSeconds * 1000, identity.expiresAtMs);
    const answer = (token: string): void =>
      exchange.answerValue(200, { token, expiresAt: new Date(expiresAtMs).toISOString() } satisfies IssuedToken);
    if (refusal !== null) refuseAccess(exchange, refusal);
    else if (tenant !== null && typeof tenant !== 'string') exchange.refuse(tenant);
    else if (identifier.issue === undefined) {
      exchange.warnings = ['authentication is off, so this token restricts nothing'];
      answer('authentication-is-off');
    } else {
      identifier
        .issue(identity, { grants: { list: grants, partition }, tenant, expiresAtMs })
        .then(answer)
        .catch((error: unknown) => failUnexpectedly(services, request, response, error));
    }
  },
);
