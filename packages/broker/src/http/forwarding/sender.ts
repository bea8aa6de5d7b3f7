/** Who makes a request, as a text that goes along to the thread of his tenant's shard. */

import type { Role } from '@lanemq/protocol';
import { type GrantList, Grants } from '../../core/mod.ts';
import type { Identity } from '../access/identity.ts';

/** The sender of a request that comes from a client and is not yet authenticated or routed. */
export const unknownClient = 'client';

const texts = new WeakMap<Identity, string>();

export function senderText(identity: Identity): string {
  const known = texts.get(identity);
  if (known !== undefined) return known;
  const text = JSON.stringify({
    subject: identity.subject,
    roles: [...identity.roles],
    grants: identity.grants?.plain,
  });
  texts.set(identity, text);
  return text;
}

/** Most senders that are remembered; then all are forgotten. */
const rememberedMax = 10_000;

interface SentIdentity {
  readonly subject: string | null;
  readonly roles: readonly Role[];
  readonly grants?: GrantList;
}

/** Reads these texts, each once. */
export class Senders {
  readonly #known = new Map<string, Identity>();

  read(text: string, tenant: string): Identity {
    const key = text + tenant;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const { subject, roles, grants: sent } = JSON.parse(text) as SentIdentity;
    const grants = sent && new Grants(sent);
    // The main thread ends requests whose token has ended.
    const identity = { subject, roles: new Set(roles), grants, tenant, expiresAtMs: Number.POSITIVE_INFINITY };
    if (this.#known.size >= rememberedMax) this.#known.clear();
    this.#known.set(key, identity);
    return identity;
  }
}
