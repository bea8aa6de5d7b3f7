/** An object store in virtual time. A request may fail, take effect without a response, arrive late, or be corrupted. */
import { type ObjectStore, ObjectStoreError, type Scheduler } from '../../../src/platform/ports/mod.ts';
import { SimulatedRandom } from './simulated-random.ts';

type Action = 'get' | 'put' | 'delete';

/** The longest time for which a request that has failed can still arrive. */
export const lateMsMax = 2000;
const stallMs = 15_000;

export class SimulatedBucket {
  readonly objects = new Map<string, Uint8Array>();
  readonly counts = { get: 0, put: 0, delete: 0, readBytes: 0 };
  latencyMs = 30;
  condition: 'up' | 'down' | 'stalled' = 'up';
  /** The condition for one request, if it differs. */
  conditionOf: (action: Action, key: string) => 'down' | 'stalled' | 'denied' | undefined = () => undefined;
  /** Added to the latency of one request. */
  delayMsOf: (action: Action, key: string) => number = () => 0;
  readonly denied = new Set<Action>();
  /** Of requests that fail, by kind. Half of them take effect all the same. */
  failing: Partial<Record<Action, number>> = {};
  /** Responses to come in which a bit is flipped. */
  corruptions = 0;
  /** Called before a request takes effect. */
  onRequest: (action: Action, key: string) => void = () => undefined;
  readonly #scheduler: Scheduler;
  readonly #random: SimulatedRandom;

  constructor(scheduler: Scheduler, seed = 1) {
    this.#scheduler = scheduler;
    this.#random = new SimulatedRandom(seed, 77);
  }

  packs(): string[] {
    return [...this.objects.keys()].filter((key) => key.endsWith('.pack'));
  }

  /** @param process delivers the responses, so that a dead process gets none */
  connect(process: Scheduler): ObjectStore {
    const send = (action: Action, key: string, effect: () => void): Promise<void> =>
      new Promise((resolve, reject) => {
        const fail = (ms: number, fault: 'refused' | 'unavailable', text: string) =>
          process.after(ms, () => reject(new ObjectStoreError(fault, `${action} ${key}: ${text}`)));
        const arrive = (): void => {
          this.onRequest(action, key);
          effect();
        };
        this.counts[action]++;
        const condition = this.conditionOf(action, key) ?? (this.denied.has(action) ? 'denied' : this.condition);
        if (condition === 'denied') fail(1, 'refused', `no permission to ${action}`);
        else if (condition !== 'up') fail(condition === 'down' ? 1 : stallMs, 'unavailable', condition);
        else if (this.#random.chance(this.failing[action] ?? 0)) {
          if (action !== 'get' && this.#random.chance(0.5))
            this.#scheduler.after(this.#random.integer(lateMsMax), arrive);
          fail(this.latencyMs, 'unavailable', 'reset');
        } else {
          this.#scheduler.after(this.latencyMs / 2 + this.delayMsOf(action, key), () => {
            try {
              arrive();
              process.after(this.latencyMs / 2, resolve);
            } catch (error) {
              process.after(this.latencyMs / 2, () => reject(error));
            }
          });
        }
      });
    return {
      location: 'https://bucket',
      put: async (key, file) => {
        const bytes = new Uint8Array(await file.size());
        await file.read(bytes, 0);
        await send('put', key, () => this.objects.set(key, bytes));
      },
      get: (key, target, position) =>
        send('get', key, () => {
          const found = this.objects.get(key)?.subarray(position, position + target.length);
          if (found?.length !== target.length) throw new ObjectStoreError('missing', `get ${key}: no such key`);
          target.set(found);
          this.counts.readBytes += found.length;
          if (this.corruptions > 0 && key.endsWith('.pack')) {
            this.corruptions--;
            target[target.length >> 1] ^= 1;
          }
        }),
      delete: (key) => send('delete', key, () => this.objects.delete(key)),
      close: async () => undefined,
    };
  }
}
