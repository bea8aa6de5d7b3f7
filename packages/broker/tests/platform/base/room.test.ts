import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Room } from '../../../src/platform/base/room.ts';

/** Timers that fire when the test says so. */
class Timers {
  readonly #tasks = new Set<() => void>();

  after(_delayMs: number, task: () => void): () => void {
    this.#tasks.add(task);
    return () => void this.#tasks.delete(task);
  }

  fire(): void {
    for (const task of [...this.#tasks]) task();
    this.#tasks.clear();
  }
}

/** Asks for a share. Adds its name to `given` when the share is granted. */
function ask(room: Room, amount: number, name: string, given: string[]): void {
  void room.take(amount).then(() => given.push(name));
}

const settled = () => new Promise<void>((resolve) => setImmediate(resolve));

describe('a room', () => {
  it('gives shares in the order of asking, a large one before smaller ones that came later', async () => {
    const room = new Room(10);
    const given: string[] = [];
    for (const [name, amount] of Object.entries({ a: 6, b: 8, c: 1 })) ask(room, amount, name, given);
    await settled();
    assert.deepEqual(given, ['a']);
    room.give(6);
    await settled();
    assert.deepEqual(given, ['a', 'b', 'c']);
  });

  it('is given as a whole to who needs more than there is', async () => {
    const room = new Room(10);
    const given: string[] = [];
    for (const [name, amount] of Object.entries({ a: 1, huge: 99, c: 1 })) ask(room, amount, name, given);
    await settled();
    assert.deepEqual(given, ['a']);
    room.give(1);
    await settled();
    assert.deepEqual(given, ['a', 'huge']);
    room.give(99);
    await settled();
    assert.deepEqual(given, ['a', 'huge', 'c']);
  });

  it('lets those go in that waited behind one who gave up', async () => {
    const room = new Room(10);
    const timers = new Timers();
    await room.take(5);
    const given: string[] = [];
    const patient = room.takeWithin(9, 1000, timers);
    ask(room, 5, 'small', given);
    timers.fire();
    assert.equal(await patient, false);
    await settled();
    assert.deepEqual(given, ['small']);
    room.give(10);
    assert.equal(await room.takeWithin(9, 1000, timers), true);
  });
});
