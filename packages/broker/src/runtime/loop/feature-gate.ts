/** The check that a request makes before it writes records that an older member of a cluster cannot read. */
import type { Feature } from '../../engine/mod.ts';
import type { Session } from './session.ts';

const pollMs = 100;

/**
 * False when the decision under way must refuse, with nothing written. In the first seconds of a cluster that refusal is
 * not sent: the operation is decided again once the members have reported.
 */
export function requireFeature({ host, access }: Session, feature: Feature): boolean {
  if (host.allMembersHave?.(feature) !== false) return true;
  if (host.awaitsMembers?.() === true) {
    access.facts.awaited = new Promise((resolve) => void host.scheduler.after(pollMs, resolve));
  }
  return false;
}
