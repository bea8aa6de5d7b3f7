/**
 * Runs the calls on each key in call order. Consecutive calls of one kind that do not depend on each other, such as
 * reads, overlap, so that a hot key does not cost a round trip per call.
 */
import type { KvOperationBody } from '@lanemq/protocol';

/** `put`: unconditional puts, which the merger orders. `write` overlaps with nothing. */
type Kind = 'read' | 'put' | 'incr' | 'write';

/** Consecutive calls on a key that may overlap. */
class Turn {
  readonly kind: Kind;
  /** Resolves when the calls may start; undefined if they need not wait. */
  readonly ready: Promise<unknown> | undefined;
  readonly done: Promise<void>;
  /** False: later calls may not join. */
  isOpen: boolean;
  calls = 0;
  finish!: () => void;

  constructor(kind: Kind, earlier: readonly Promise<unknown>[]) {
    this.kind = kind;
    this.isOpen = kind !== 'write';
    this.ready = earlier.length === 0 ? undefined : Promise.all(earlier);
    this.done = new Promise((resolve) => {
      this.finish = resolve;
    });
  }
}

/** Identifies a key or a prefix with its namespace and scope. The name of a key starts with those of its prefixes. */
export function keyName(ns: KvOperationBody['ns'], key = ''): string {
  return `${JSON.stringify(typeof ns === 'string' ? [ns] : [ns?.name, ns?.queue, ns?.partition])}${key}`;
}

function kindOf({ op, expect }: KvOperationBody): Kind {
  if (op === 'put' && expect === undefined) return 'put';
  if (op === 'incr') return 'incr';
  return ['get', 'getMany', 'getPrefix', 'check'].includes(op) ? 'read' : 'write';
}

function namesOf({ ns, key, keys }: KvOperationBody): string[] {
  return (Array.isArray(keys) ? keys : key === undefined ? [] : [key]).map((each) => keyName(ns, each));
}

export class KeyOrder {
  /** The last turn of each key that has unfinished calls. */
  readonly #turns = new Map<string, Turn>();
  /** Unfinished prefix reads. */
  readonly #scans = new Map<Turn, string>();

  /** Resolves when the unfinished calls on the keys of these operations are done; undefined if there are none. */
  earlier(operations: readonly KvOperationBody[]): Promise<unknown> | undefined {
    if (this.#turns.size === 0) return undefined;
    const waits = operations.flatMap((operation) =>
      namesOf(operation).map((name) => {
        const turn = this.#turns.get(name);
        if (turn === undefined || (turn.kind === kindOf(operation) && ['read', 'incr'].includes(turn.kind)))
          return turn?.ready;
        turn.isOpen = false;
        return turn.done;
      }),
    );
    return Promise.all(waits);
  }

  /** `isMerged`: `send` hands a single operation to the merger. */
  async run<Result>(
    operations: readonly KvOperationBody[],
    isMerged: boolean,
    send: () => Promise<Result>,
  ): Promise<Result> {
    const kinds = new Map<string, Kind>();
    const taken: [string, Turn][] = [];
    for (const operation of operations) {
      const kind = kindOf(operation);
      for (const name of namesOf(operation)) {
        const overlaps = (kind !== 'put' || isMerged) && (kinds.get(name) ?? kind) === kind;
        kinds.set(name, overlaps ? kind : 'write');
      }
    }
    // Scans and keys of one call must not wait for each other, so the scans are registered last.
    const scans = operations
      .filter(({ op }) => op === 'getPrefix')
      .map(({ ns, prefix }) => this.#scan(keyName(ns, prefix)));
    for (const [name, kind] of kinds) taken.push([name, this.#join(name, kind)]);
    for (const [prefix, turn] of scans) this.#scans.set(turn, prefix);
    taken.push(...scans);
    try {
      for (const [, { ready }] of taken) if (ready !== undefined) await ready;
      return await send();
    } finally {
      for (const [name, turn] of taken) {
        if (--turn.calls > 0) continue;
        turn.finish();
        this.#scans.delete(turn);
        if (this.#turns.get(name) === turn) this.#turns.delete(name);
      }
    }
  }

  #join(name: string, kind: Kind): Turn {
    const earlier: Promise<void>[] = [];
    for (const [scan, prefix] of this.#scans) if (kind !== 'read' && name.startsWith(prefix)) earlier.push(scan.done);
    let turn = this.#turns.get(name);
    if (turn?.kind !== kind || !turn.isOpen || earlier.length > 0) {
      turn = new Turn(kind, turn === undefined ? earlier : [turn.done, ...earlier]);
      this.#turns.set(name, turn);
    }
    turn.calls += 1;
    return turn;
  }

  #scan(prefix: string): [string, Turn] {
    const earlier: Promise<unknown>[] = [];
    for (const [name, { kind, ready, done }] of this.#turns) {
      const writes = kind === 'read' ? ready : done;
      if (writes !== undefined && name.startsWith(prefix)) earlier.push(writes);
    }
    const turn = new Turn('read', earlier);
    turn.calls = 1;
    return [prefix, turn];
  }
}
