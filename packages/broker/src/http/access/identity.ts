/** Who makes a request, and what his roles allow him. */

import { type Access, type Role, roles, rolesByAccess } from '@lanemq/protocol';
import type { SentTimerOperation } from '../../codec/mod.ts';
import type { GrantList, Grants, PushItems, Refusal } from '../../core/mod.ts';
import type { ClientRequest } from '../exchange/client-request.ts';

export interface Identity {
  /** Name that is stored with pushed messages; null = not known. */
  readonly subject: string | null;
  readonly roles: ReadonlySet<Role>;
  /** Only of a scoped token, which has no roles. */
  readonly grants?: Grants | undefined;
  /** Name of the tenant; null = the default tenant. */
  readonly tenant: string | null;
  /** Milliseconds since 1970; Infinity = the identity does not end. */
  readonly expiresAtMs: number;
  /** Only of a short-lived token that the holder of another has issued. */
  readonly issuedAtMs?: number;
}

/** What a short-lived token allows. */
export interface TokenTerms {
  readonly grants: GrantList;
  readonly tenant: string | null;
  readonly expiresAtMs: number;
}

/** `kid` of short-lived tokens. */
export const issuedKeyId = 'lanemq-issued';

/** Finds out who makes requests. */
export interface Identifier {
  /** False when everybody may do everything. */
  readonly isStrict: boolean;
  /** Answers at once for credentials seen before. A refusal says what is wrong with the request's credentials. */
  identify(request: Pick<ClientRequest, 'rawHeaders'>): Identity | Refusal | Promise<Identity | Refusal>;
  /** Says why an identity is not valid any more; null = it is. */
  endOf(identity: Identity): Refusal | null;
  /** Signs a short-lived token. Missing when authentication is off. */
  issue?(issuer: Identity, terms: TokenTerms): Promise<string>;
}

/** Identity of everybody on a broker without authentication. */
export const everybody: Identity = {
  subject: null,
  roles: new Set(roles),
  tenant: null,
  expiresAtMs: Number.POSITIVE_INFINITY,
};

/** Identity on routes that ask nobody who he is. */
export const anonymous: Identity = { ...everybody, roles: new Set() };

/** The identifier of a broker without authentication. */
export const withoutAuthentication: Identifier = {
  isStrict: false,
  identify: () => everybody,
  endOf: () => null,
};

/** The identifier of a thread that knows only senders whom the main thread has introduced, see known-senders.ts. */
export const introducedOnly: Identifier = {
  isStrict: true,
  identify: () => ({ ok: false, code: 'retry', message: 'the main thread has not introduced the sender' }),
  endOf: () => null,
};

/** Notes in the items of a push who pushed them. */
export function stamp(items: PushItems, { subject }: Identity): void {
  // A copy with one more property would have another hidden class, and slow down all that reads items.
  if (subject !== null) items.subject = Buffer.from(subject);
}

/** The operations with a note of who schedules the timers. */
export function stampTimers(
  operations: readonly SentTimerOperation[],
  { subject }: Identity,
): readonly SentTimerOperation[] {
  return subject === null ? operations : operations.map((each) => (each.op === 'cancel' ? each : { ...each, subject }));
}

export function mayUse(identity: Identity, access: Access): boolean {
  const accepted = rolesByAccess[access];
  if (accepted === null || access === 'identified') return true;
  for (const role of accepted) if (identity.roles.has(role)) return true;
  return false;
}

/** @param missing describes a grant */
export function scopeDenied(missing: string): Refusal {
  return { ok: false, code: 'scope_denied', message: `the token lacks ${missing}` };
}
