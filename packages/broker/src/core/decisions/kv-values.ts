/** Which keys hold what a client has sent. The broker must be able to read the others without an encryption key. */
import type { KvNames } from '../state/kv-table.ts';
import { isScopedNamespace } from '../state/scoped-names.ts';
import { streamNamespace } from '../state/stream-keys.ts';
import { holdsLocks } from './locks.ts';
import { isReferenceNamespace } from './results.ts';

/** The tenant of the broker's own keys. No client has this number. */
export const systemTenant = 0x7fff_ffff;

/** `result`: the client's value follows the place of its message. Locks and the list of streams hold only names. */
export function holdsClientValue({ tenant, namespace }: KvNames): 'whole' | 'result' | 'no' {
  if (tenant === systemTenant || holdsLocks(namespace) || namespace === streamNamespace) return 'no';
  const isOfResults = isScopedNamespace(namespace) && namespace[namespace.indexOf('.') + 1] === '#';
  if (!isOfResults) return 'whole';
  return isReferenceNamespace(namespace) ? 'no' : 'result';
}
