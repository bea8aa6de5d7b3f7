/** The answer of `/health`. */
import type { Health } from '@lanemq/protocol';
import type { HealthReport } from '../engine/mod.ts';

/** Version of the API contract, as clients know it. */
const contractVersion = '3.0.0';

/** Facts about a broker that do not depend on its condition. */
export interface BrokerFacts {
  readonly version: string;
  readonly instance: string;
  readonly defaultSubscriptionMode: string;
  readonly isSubscriptionModeSet?: boolean | undefined;
}

/** Facts about the log, in the words that clients know. `leads`: this broker decides. */
export function logJson({ epoch, sequence, durableSequence, leaderSequence = 0 }: HealthReport, leads: boolean) {
  return {
    role: leads ? 'leader' : 'follower',
    leader: leads,
    term: epoch,
    applied: sequence,
    commit: durableSequence,
    lag: Math.max(0, sequence - durableSequence, leaderSequence - durableSequence),
  };
}

export function healthJson(report: HealthReport, leads: boolean, broker: BrokerFacts): Health {
  return {
    status: report.state,
    engine: 'raft',
    version: contractVersion,
    lanemq: broker.version,
    instance: broker.instance,
    detail: report.detail,
    defaultSubscriptionMode: broker.defaultSubscriptionMode,
    ...(broker.isSubscriptionModeSet && { isSubscriptionModeSet: true }),
    raft: {
      ...logJson(report, leads),
      storageReady: report.storageReady,
      clusterVersion: 1,
    },
  };
}
