/** Plays scenarios on a broker, and lists how LaneMQ's responses differ from Queen MQ's. */
import { BrokerProcess, repositoryRoot } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';
import { messageScenarios } from './message-scenarios.ts';
import { randomScenario } from './random-scenario.ts';
import { type Broker, type Exchange, type Scenario, Session } from './session.ts';
import { differences } from './shape.ts';
import { stateScenarios } from './state-scenarios.ts';

/** Has a line for each response of Queen MQ to the default scenarios: the scenario's name, and an `Exchange`. */
export const recordingFile = `${repositoryRoot}tests/queen-comparison/recorded.jsonl`;

export function scenariosOf(firstSeed = 1, seeds = 8): [string, Scenario][] {
  const random = Array.from({ length: seeds }, (_, i): [string, Scenario] => [
    `seed${firstSeed + i}`,
    randomScenario(firstSeed + i),
  ]);
  return [...Object.entries({ ...messageScenarios, ...stateScenarios }), ...random];
}

export async function startLaneMq(): Promise<Broker & AsyncDisposable> {
  const broker = await BrokerProcess.pooled({ args: ['--compat', 'queen'], clock });
  return {
    client: broker.client,
    wait: (ms) => clock.advance(ms),
    waitFor: (response) => clock.advanceDuring(10, response),
    [Symbol.asyncDispose]: () => broker.dispose(),
  };
}

/** A scenario that cannot go on, as when a pop lacks its message, ends with an exchange that says so. */
export async function play(broker: Broker, name: string, scenario: Scenario): Promise<Session> {
  const session = new Session(broker, name);
  await scenario(session).catch((error) => session.exchanges.push({ request: `stopped by ${error}`, status: 0 }));
  return session;
}

export interface Finding {
  readonly step: number;
  readonly text: string;
}

/** Ends at the first request that is not the same for both, since the rest would only repeat an earlier finding. */
export function* findingsOf(name: string, queen: readonly Exchange[], lane: readonly Exchange[]): Generator<Finding> {
  for (let step = 0; step < Math.max(queen.length, lane.length); step++) {
    const [theirs, ours] = [queen[step], lane[step]];
    const member = (['request', 'status'] as const).find((key) => theirs?.[key] !== ours?.[key]) ?? 'body';
    for (const text of differences(theirs?.[member], ours?.[member], member)) {
      yield { step, text: `${name} ${theirs?.request} ${text}` };
    }
    if (member === 'request') return;
  }
}
