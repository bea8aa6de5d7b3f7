/** Calls from this shard to parts of queues. The main thread, which knows their owners, fetches and delivers them. */
import type { PartCall, PostedCall } from '../../engine/mod.ts';

export class Outbox {
  readonly #posted: PostedCall[] = [];
  readonly #unanswered = new Map<number, (result: unknown) => void>();
  #lastId = 0;
  #wake: (() => void) | null = null;

  post(call: PartCall): Promise<unknown> {
    const id = ++this.#lastId;
    this.#posted.push({ id, call });
    this.wake();
    return new Promise((resolve) => this.#unanswered.set(id, resolve));
  }

  async fetch(): Promise<PostedCall[]> {
    if (this.#posted.length === 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return this.#posted.splice(0);
  }

  wake(): void {
    this.#wake?.();
    this.#wake = null;
  }

  answer(id: number, result: unknown): void {
    this.#unanswered.get(id)?.(result);
    this.#unanswered.delete(id);
  }
}
