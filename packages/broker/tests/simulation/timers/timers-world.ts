/**
 * Timers of every kind are scheduled, replaced and cancelled while their queues fill up and firing is switched off.
 * After each round the obstacles go away, and every timer that is due must fire without the help of a restart.
 */
import assert from 'node:assert/strict';
import { limits, type TimerAgenda, type TimerRow } from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { HttpMachine } from '../links/http-machine.ts';

const queues = ['a', 'b'];
/** By key. A replacement usually has the same time, and so keeps a run that is overdue. */
const times = [
  { cron: '*/20 * * * * *' },
  { cron: '*/20 * * * * *', missed: 'all' },
  { everyMs: 15_000 },
  { everyMs: 17_000, missed: 'all' },
  { everyMs: 19_000, missed: 'skip' },
  { delayMs: 3000 },
];
const stepsPerRound = 40;

export class TimersWorld {
  readonly #machine: HttpMachine;
  readonly #random: SimulatedRandom;

  constructor(machine: HttpMachine, seed: number) {
    this.#machine = machine;
    this.#random = new SimulatedRandom(seed);
  }

  async run(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      for (const queue of queues) await this.#machine.configure(queue, { maxSize: 1 + this.#random.integer(3) });
      for (let step = 0; step < stepsPerRound; step++) await this.#step();
      await this.#audit();
    }
  }

  async #step(): Promise<void> {
    const [machine, random] = [this.#machine, this.#random];
    const key = random.integer(times.length);
    const timer = { queue: queues[random.integer(queues.length)], timerKey: `t${key}`, partition: `p${key}` };
    const draw = random.integer(100);
    if (draw < 60) {
      const time = times[random.chance(0.9) ? key : random.integer(times.length)];
      await machine.call('POST', 'timers', { operations: [{ op: 'schedule', ...timer, ...time, payload: btoa('1') }] });
    } else if (draw < 64) await machine.call('POST', 'timers', { operations: [{ op: 'cancel', ...timer }] });
    else if (draw < 88) await machine.pass(random.integer(15));
    else if (draw < 94) await this.#drain(timer.queue);
    else if (draw < 99) await machine.call('POST', 'system/kv-timers', { timersFire: random.chance(0.7) });
    else {
      machine.cutPower();
      await machine.pass(random.integer(100));
      await machine.start();
    }
  }

  /** Returns the transactionIds. */
  async #drain(queue: string): Promise<string[]> {
    const messages = await this.#machine.pop(queue, { autoAck: 'true' });
    return messages.length === 0 ? [] : [...messages.map((each) => each.transactionId), ...(await this.#drain(queue))];
  }

  async #timers(): Promise<readonly TimerRow[]> {
    return (await this.#machine.call<TimerAgenda>('GET', 'timers')).rows;
  }

  async #audit(): Promise<void> {
    const machine = this.#machine;
    const listed = await this.#timers();
    await machine.call('POST', 'system/kv-timers', { timersFire: true });
    for (const queue of queues) await machine.configure(queue, { maxSize: 0 });
    // A run that is skipped as too late is followed by another within 20 seconds.
    await machine.pass(limits.timerRetryMsMax / 1000 + 21);
    const overdue = (await this.#timers()).filter((row) => Date.parse(row.deliverAt) < machine.nowUs / 1000 - 1000);
    assert.deepEqual(overdue, [], 'every timer that is due fires');
    const ids: string[] = [];
    for (const queue of queues) ids.push(...(await this.#drain(queue)));
    for (const { queue, timerKey, txn, missed, everyMs = 20_000 } of listed) {
      const runsMs = ids.filter((id) => id.startsWith(txn)).map((id) => Number(id.split('@')[1]));
      assert.ok(runsMs.length > 0, `the timer ${timerKey} of ${queue} has pushed a message`);
      const hasGap = runsMs.some((runMs, index) => runMs !== runsMs[0] + index * everyMs);
      assert.ok(missed !== 'all' || !hasGap, `the timer ${timerKey} of ${queue} has each run once: ${runsMs}`);
    }
  }
}
