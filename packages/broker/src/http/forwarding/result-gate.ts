/** Keeps acks with results or suspensions from an older leader, which would apply them and ignore those fields. */

import type { AckBody, AckItem, TransactionBody } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import { jobListsNotUpgraded, jobsNotUpgraded, resultsNotUpgraded } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { parseJson } from '../exchange/small-body.ts';

const ackPaths: readonly string[] = ['/api/v1/ack', '/api/v1/ack/batch', '/api/v1/transaction'];
const jobPaths = /^\/api\/v1\/(log|messages\/status|resources\/.*\/messages\/\*\/log(\/events)?)$/;
const jobListPaths = /^\/api\/v1\/resources\/.*\/(jobs(\/\w+)?|messages\/\*\/retry)$/;

const gates = {
  result: { feature: 'results', refusal: resultsNotUpgraded },
  suspend: { feature: 'jobs', refusal: jobsNotUpgraded },
  jobLists: { feature: 'attempts', refusal: jobListsNotUpgraded },
} as const;

/** Refuses an ack with this field while a member of the cluster does not know it. */
export function olderMemberRefusal({ peers }: Call['services'], field: keyof typeof gates): Refusal | null {
  const { feature, refusal } = gates[field];
  return peers?.nodes().some((node) => !node.features?.includes(feature)) ? refusal : null;
}

/** An older leader would respond with a 404, which also means that a message does not exist. */
export function forwardedRouteRefusal({ services }: Call, path: string): Refusal | null {
  if (jobListPaths.test(path)) return olderMemberRefusal(services, 'jobLists');
  return jobPaths.test(path) ? olderMemberRefusal(services, 'suspend') : null;
}

/** A compressed or binary body is not searched. The response to it lacks `resultError`, which tells the client. */
export function forwardedAckRefusal({ services }: Call, path: string, body: Uint8Array): Refusal | null {
  if (!ackPaths.includes(path)) return null;
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  for (const field of ['result', 'suspend'] as const) {
    const refusal = bytes.includes(`"${field}"`) ? olderMemberRefusal(services, field) : null;
    if (refusal === null) continue;
    const sent = parseJson(body) as Partial<AckBody & TransactionBody> | null | undefined;
    const items = [sent, sent?.acknowledgments, sent?.operations].flat() as (Partial<AckItem> | undefined)[];
    if (items.some((item) => item?.[field] != null)) return refusal;
  }
  return null;
}
