/** A client of keys and locks that calls one thing after the other, and notes what it saw. */
import assert from 'node:assert/strict';
import type { ErrorBody, KvGetResult, KvResults, KvWriteResult, LockResults } from '@lanemq/protocol';
import { passed } from '../clock.ts';
import type { SeededRandom } from '../seeded-random.ts';
import type { Requester } from './audited-client.ts';
import { answerOfLock, answerOfWrite, type KeyAnswer, type KeyCall } from './key-model.ts';
import type { HistoryCall } from './linearizability.ts';

export type TimedKeyCall = HistoryCall<KeyCall, KeyAnswer>;

const keys = ['a', 'b', 'c'];
const locks = ['lock-a', 'lock-b'];
/** Names of all keys and locks that are used. */
export const keyNames: readonly string[] = [...keys, ...locks];
const lifetime = { ttlSeconds: 3600 };

/** Codes of refusals that promise that nothing was done. */
const undone = ['retry', 'stopping'];

export class KeyCaller {
  readonly histories = new Map<string, TimedKeyCall[]>();
  /** Number of calls that were sent. */
  calls = 0;
  readonly #client: Requester;
  readonly #random: SeededRandom;
  readonly #name: string;
  readonly #prefix: string;
  /** Version or token that this client saw last, by key. */
  readonly #seen = new Map<string, number>();
  /** Locks that this client has, or may have. */
  readonly #held = new Set<string>();

  /** @param prefix what the names of keys and locks begin with in the broker, so that several histories can share it */
  constructor(client: Requester, random: SeededRandom, name: string, prefix = '') {
    this.#client = client;
    this.#random = random;
    this.#name = name;
    this.#prefix = prefix;
  }

  async act(): Promise<void> {
    if (this.#random.chance(40)) await this.#useLock(this.#random.pick(locks));
    else await this.#useKey(this.#random.pick(keys));
  }

  async #useKey(key: string): Promise<void> {
    const random = this.#random;
    const value = random.integer(1000);
    const expect = this.#seen.get(key) ?? 0;
    const input = random.pick<KeyCall>([
      { op: 'get' },
      { op: 'put', value },
      { op: 'put', value, expect: 0 },
      { op: 'put', value, expect },
      { op: 'incr', delta: 1 },
      { op: 'incr', delta: 1 },
      { op: 'check', expect },
      { op: 'delete', expect },
      { op: 'delete' },
    ]);
    const isOnce = input.op === 'put' && input.expect === 0;
    const { expect: _, ...rest } = { expect: 0, ...input };
    const sent = { ...(isOnce ? { ...rest, op: 'putIfAbsent' } : input), ns: 'n', key: this.#prefix + key };
    const isValue = input.op === 'put' || input.op === 'incr';
    const output = await this.#call(key, input, '/api/v1/kv', { ...sent, ...(isValue ? lifetime : {}) });
    if (output?.version !== undefined) this.#seen.set(key, output.version);
  }

  async #useLock(name: string): Promise<void> {
    const owner = this.#name;
    const token = this.#seen.get(name) ?? 1;
    const isHeld = this.#held.has(name);
    const next = isHeld ? this.#random.pick<KeyCall['op']>(['renew', 'release', 'release']) : 'acquire';
    const input = { op: next, ...(next !== 'release' && { owner }), ...(next !== 'acquire' && { token }) } as KeyCall;
    const { op } = input;
    const waitMs = op === 'acquire' && this.#random.chance(70) ? { waitMs: this.#random.between(1, 300) } : {};
    const time = op === 'release' ? {} : lifetime;
    const output = await this.#call(name, input, '/api/v1/locks', {
      ...input,
      name: this.#prefix + name,
      ...time,
      ...waitMs,
    });
    if (output?.version !== undefined) this.#seen.set(name, output.version);
    // After a call without an answer the lock is acquired again: its owner gets the slot, and a token that counts.
    if (op === 'acquire' && output?.applied === true) this.#held.add(name);
    else if (op !== 'renew' || output?.applied !== true) this.#held.delete(name);
  }

  /** Null = there was no answer. */
  async #call(key: string, input: KeyCall, path: string, operation: object): Promise<KeyAnswer | null> {
    const beganAt = performance.now();
    let output: KeyAnswer | null = null;
    try {
      const { status, body } = await this.#client.request<KvResults | LockResults>('POST', path, { json: [operation] });
      if (status === 200) output = answerOf(body.results[0], path);
      else {
        const { code } = body as unknown as ErrorBody;
        assert.ok(status >= 500, code);
        if (undone.includes(code)) return null;
      }
    } catch (error) {
      // Without a connection nothing was sent.
      const isUnsent = (error as NodeJS.ErrnoException).code === 'ECONNREFUSED';
      if (isUnsent) await passed(20);
      if (isUnsent) return null;
      if (error instanceof assert.AssertionError) throw error;
    }
    const history = this.histories.get(key) ?? [];
    this.histories.set(key, history);
    this.calls++;
    history.push({ input, output, beganAt, endedAt: performance.now() });
    return output;
  }
}

function answerOf(result: KvResults['results'][0] | LockResults['results'][0], path: string): KeyAnswer {
  if (path === '/api/v1/locks') return answerOfLock(result as LockResults['results'][0]);
  if (result.op !== 'get') return answerOfWrite(result as KvWriteResult);
  const { value = null, version } = result as KvGetResult;
  return { applied: true, value: value as number | null, ...(version === undefined ? {} : { version }) };
}
