/** Settings of Queen MQ that LaneMQ does not have. With `--compat queen`, none of them is ignored silently. */

import type { Environment } from './environment.ts';
import { type BrokerConfig, optionTable } from './option-table.ts';

/** Refuses the settings without which a broker would turn clients away, or would run alone in place of a cluster. */
export function queenVariableErrors(config: BrokerConfig, environment: Environment): string[] {
  const errors: string[] = [];
  if (config.auth !== 'off' && /^(true|1|yes|on)$/i.test(environment['JWT_REPORT_ONLY'] ?? '')) {
    errors.push(
      `JWT_REPORT_ONLY is not supported: unset it to require tokens, or use ${optionTable.auth.flag} off until every client has one`,
    );
  }
  if (environment['QUEEN_RAFT_PEERS'] && config.cluster.length === 0) {
    errors.push(
      `QUEEN_RAFT_PEERS is set, but LaneMQ does not use Raft: form a cluster with ${optionTable.cluster.flag}, or unset it to run alone`,
    );
  }
  return errors;
}

/** @param read the variables that the broker reads */
export function queenVariableWarnings(environment: Environment, read: readonly (string | undefined)[]): string[] {
  const ignored = Object.keys(environment).filter((name) => name.startsWith('QUEEN_') && !read.includes(name));
  return ignored.length === 0 ? [] : [`these settings of Queen MQ have no effect: ${ignored.sort().join(', ')}`];
}
