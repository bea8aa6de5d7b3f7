/**
 * Puts the timers, clocks and random numbers of Node under the control of a simulation, for the HTTP layer and the SDK,
 * which use them directly.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedScheduler } from '../host/simulated-scheduler.ts';

/** A simulated broker or client. */
export interface Program {
  readonly name: string;
  /** Difference between its wall clock and the simulation's. */
  readonly skewMs: number;
  /** Runs the task now, later if the program is frozen, or never if it is dead. */
  run(task: () => void): void;
}

export const epochMs = 1_700_000_000_000;

let installed: VirtualHost | null = null;

// The SDK keeps the function that it finds when it is loaded.
const hostImmediate = timers.setImmediate;
timers.setImmediate = (task, ...input) =>
  installed === null ? hostImmediate(task, ...input) : installed.immediate(() => task(...input));
export const sdk = await import('@lanemq/client');
timers.setImmediate = hostImmediate;

class Timer {
  readonly #start: () => () => void;
  #cancel: () => void;

  constructor(start: () => () => void) {
    this.#start = start;
    this.#cancel = start();
  }

  close(): void {
    this.#cancel();
  }

  refresh(): this {
    this.#cancel();
    this.#cancel = this.#start();
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

export class VirtualHost {
  /**
   * The program whose code is running. The scheduler settles all promises after each task, so their reactions belong
   * to the program of that task.
   */
  current: Program;
  readonly #scheduler: SimulatedScheduler;
  readonly #restores: (() => void)[] = [];

  constructor(scheduler: SimulatedScheduler, seed: number) {
    this.#scheduler = scheduler;
    this.current = this.program('world', 0);
    // The SDK keeps a pool of random bytes from one world to the next, so they must not shift the other numbers.
    const [random, randomBytes] = [10, 11].map((stream) => new SimulatedRandom(seed, stream));
    const filled = <Bytes extends Uint8Array>(bytes: Bytes): Bytes => {
      randomBytes.fill(bytes);
      return bytes;
    };
    const clear = (timer?: Timer | null): void => timer?.close();
    this.replace(globalThis, {
      setTimeout: (task, ms, ...input) => this.#timeout(() => task(...input), ms),
      setInterval: (task, ms) => {
        const timer = this.#timeout(() => {
          timer.refresh();
          task();
        }, ms);
        return timer;
      },
      setImmediate: (task, ...input) => this.immediate(() => task(...input)),
      clearTimeout: clear,
      clearInterval: clear,
      clearImmediate: clear,
    });
    this.replace(timerPromises, { setTimeout: (ms) => new Promise((resolve) => this.#timeout(resolve, ms)) });
    this.replace(AbortSignal, {
      timeout: (ms) => {
        const controller = new AbortController();
        this.#timeout(() => controller.abort(), ms);
        return controller.signal;
      },
    });
    this.replace(performance, { now: () => scheduler.nowMs });
    this.replace(process, { uptime: () => scheduler.nowMs / 1000 });
    this.replace(Date, { now: () => Math.floor(epochMs + this.current.skewMs + scheduler.nowMs) });
    this.replace(Math, { random: () => random.integer(2 ** 32) / 2 ** 32 });
    this.replace(globalThis.crypto, { getRandomValues: filled });
    this.replace(crypto, { randomBytes: (size) => filled(Buffer.alloc(size)) });
    installed = this;
  }

  /** A program that neither freezes nor dies. */
  program(name: string, skewMs: number): Program {
    const program: Program = {
      name,
      skewMs,
      run: (task) => {
        this.current = program;
        task();
      },
    };
    return program;
  }

  /** Replaces properties until `close`. */
  replace(target: object, properties: Record<string, unknown>): void {
    this.#restores.unshift(override(target, properties));
  }

  immediate(task: () => void): Timer {
    return this.#timer(task, (due) => {
      this.#scheduler.soon(due);
      return () => undefined;
    });
  }

  #timeout(task: () => void, ms = 1): Timer {
    return this.#timer(task, (due) => this.#scheduler.after(Math.max(1, ms), due));
  }

  #timer(task: () => void, schedule: (due: () => void) => () => void): Timer {
    const program = this.current;
    return new Timer(() => {
      let isCancelled = false;
      const cancel = schedule(() => program.run(() => isCancelled || task()));
      return () => {
        isCancelled = true;
        cancel();
      };
    });
  }

  close(): void {
    installed = null;
    for (const restore of this.#restores) restore();
  }
}

/** Replaces properties, getters and exports of built-in modules. Returns a function that restores them. */
export function override(target: object, properties: object): () => void {
  const originals = Reflect.ownKeys(properties).map((name) => [name, Object.getOwnPropertyDescriptor(target, name)]);
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(properties));
  syncBuiltinESMExports();
  return () => {
    for (const [name, original] of originals) {
      if (original === undefined) Reflect.deleteProperty(target, name);
      else Object.defineProperty(target, name, original);
    }
    syncBuiltinESMExports();
  };
}
