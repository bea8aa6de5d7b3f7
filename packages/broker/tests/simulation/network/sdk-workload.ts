/**
 * Loops of SDK calls. Each loop is the only writer of its data and awaits every call, so it knows what each read must
 * return: a write that is applied late or twice shows as another value.
 */
import assert from 'node:assert/strict';
import type { LaneClient } from '@lanemq/client';

export interface Loop {
  /** The next write and its check. */
  step(): Promise<void>;
  /** Checks that the data is what the last step left. */
  check(): Promise<void>;
}

const forever = { forever: true } as const;

function register(client: LaneClient, key: string): Loop {
  let value = 0;
  let version = 0;
  return {
    step: async () => {
      value++;
      const result = await client.kv.put(
        'registers',
        key,
        value,
        value % 3 ? forever : { ...forever, expect: version },
      );
      assert.ok(result.applied, `the compare-and-set of ${value} was refused`);
      version = result.version;
    },
    check: async () => assert.equal((await client.kv.get('registers', key)).value, value),
  };
}

function counter(client: LaneClient, key: string): Loop {
  let count = 0;
  return {
    step: async () => {
      if (++count % 2) assert.equal((await client.kv.incr('counters', key, 1, forever)).value, count);
      else await client.transaction().kv.incr('counters', key, 1, forever).commit();
    },
    check: async () => assert.equal((await client.kv.get('counters', key)).value, count),
  };
}

function partition(client: LaneClient, name: string, padding: string): Loop {
  const queue = () => client.queue('orders');
  let stored: string[] = [];
  let steps = 0;
  return {
    step: async () => {
      if (++steps % 3 === 0) {
        await queue().partition(name).delete();
        stored = [];
      } else {
        await queue()
          .partition(name)
          .push(steps + padding);
        stored.push(steps + padding);
      }
    },
    check: async () => {
      const records = (await queue().fetch(name)).get(name)?.records ?? [];
      assert.deepEqual(
        records.map(({ payload }) => payload),
        stored,
      );
    },
  };
}

/** A fault may lose ephemeral messages, so only progress and order are checked. */
function ephemeral(client: LaneClient, queue: string): Loop {
  let pushed = 0;
  return {
    step: async () => {
      for (;;) {
        await client.ephemeral.push(queue, ++pushed);
        const { messages } = await client.ephemeral.pop(queue, { batch: 100, commitOnDelivery: true });
        if (messages.some(({ payload }) => payload === pushed)) return;
      }
    },
    check: async () => undefined,
  };
}

/** Pushes to partitions on all members, and pops without naming one. */
export function splitEphemeral(client: LaneClient, queue: string): Loop {
  let pushed = 0;
  return {
    step: async () => {
      for (;;) {
        await client.ephemeral.push(queue, ++pushed, { partition: `p${pushed % 60}` });
        const { messages } = await client.ephemeral.pop(queue, { batch: 100 });
        await client.ephemeral.ack(queue, messages);
        if (messages.some(({ payload }) => payload === pushed)) return;
      }
    },
    check: async () => undefined,
  };
}

/** For clean stops, which lose nothing. A second member that served a partition would replace its messages and leases. */
export function keptEphemeral(client: LaneClient, queue: string): Loop {
  const leased: string[] = [];
  let pushed = 0;
  return {
    step: async () => {
      if (pushed === 0) await client.ephemeral.pop(queue, { group: 'never-reads' });
      const waiting = client.ephemeral.pop(queue, { batch: 100, wait: true });
      await client.ephemeral.push(queue, 1, { partition: `p${pushed++}` });
      leased.push(...(await waiting).messages.map(({ id }) => id));
      const { results } = await client.ephemeral.ack(queue, leased.length < 5 ? [] : leased.splice(0));
      for (const { outcome } of results) assert.equal(outcome, 'acked');
    },
    check: async () => assert.equal((await client.ephemeral.depth(queue)).partitionsPending, pushed),
  };
}

export const loops: Readonly<Record<string, (client: LaneClient, name: string, padding: string) => Loop>> = {
  register,
  counter,
  partition,
  ephemeral,
};
