/**
 * Moves the replicas of one shard between the brokers of a world, each with the real `ReplicaKeeper`. Shard 0 and the heartbeats
 * are reduced to what matters here: each broker learns of records and of the others' reports late, and at a pace of its own.
 */
import type { ReplicasRecord } from '../../../src/core/mod.ts';
import type { KnownNode } from '../../../src/engine/mod.ts';
import { type KeptShard, ReplicaKeeper } from '../../../src/routing/replicas/keeper.ts';
import { planReplicas } from '../../../src/routing/replicas/plan.ts';
import { Violation } from '../audits/violation.ts';
import type { SimulatedProcess } from '../host/simulated-process.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedScheduler } from '../host/simulated-scheduler.ts';

const tickMs = 500;
/** A planted bug: the keepers cannot tell the records apart. */
export const versions = { areIgnored: false };

type Life = Pick<SimulatedProcess, 'isAlive' | 'answers'>;

export function keptShardOf(process: SimulatedProcess): KeptShard {
  const { replica, member } = process;
  return {
    get replica() {
      if (replica.isHeld) return member.isComplete ? 'complete' : 'incomplete';
      return replica.isHeld === null ? 'unknown' : 'absent';
    },
    get decidesHere() {
      return process.shard?.isServing === true;
    },
    handOver: () => process.shard.handOver() as never,
    hold: () => replica.hold(),
    drop: async () => {
      if (member.ownership.isSelf) return;
      const dropped = replica.drop();
      member.stopFollowing();
      await dropped;
    },
  };
}

export class ReplicaMoves {
  drops = 0;
  readonly #scheduler: SimulatedScheduler;
  readonly #random: SimulatedRandom;
  readonly #listener: { note(text: string): void; fail(error: Error): void };
  readonly #names: string[];
  readonly #records: ReplicasRecord[] = [];
  readonly #shards: KeptShard[] = [];
  /** What each broker has heard of each. */
  readonly #heard: Map<string, { facts: object; atMs: number }>[];
  /** The brokers that have had a complete replica, and have not decided to delete it. */
  readonly #copies = new Set<string>();
  #isSettling = false;

  constructor(scheduler: SimulatedScheduler, seed: number, brokers: number, moveEveryMs: number, listener) {
    this.#scheduler = scheduler;
    this.#random = new SimulatedRandom(seed, 70);
    this.#listener = listener;
    this.#names = Array.from({ length: brokers }, (_, i) => `node-${i}`);
    this.#heard = this.#names.map(() => new Map());
    const move = (): void => {
      if (this.#isSettling) return;
      this.#place();
      scheduler.after(this.#random.integer(2 * moveEveryMs), move);
    };
    move();
  }

  /** Leaves out one or two brokers, and so sometimes undoes a move that is under way. */
  #place(): void {
    const without = [0, 1].map(() => this.#names[this.#random.integer(this.#names.length)]);
    const candidates = this.#names.filter((name) => !without.includes(name));
    const members = planReplicas(this.#records.at(-1)?.members ?? [[], []], candidates, (name) =>
      this.#copies.has(name),
    );
    this.#records.push({ version: versions.areIgnored ? 1 : this.#records.length + 1, members });
    this.#listener.note(`the replicas are placed on ${members[1]}`);
  }

  settle(): void {
    this.#isSettling = true;
  }

  get isSettled(): boolean {
    const named = this.#records.at(-1).members[1];
    return this.#shards.every(({ replica }, i) => replica === (named.includes(this.#names[i]) ? 'complete' : 'absent'));
  }

  /** For each life of a broker. */
  start(i: number, shard: KeptShard, life: Life): void {
    const [scheduler, name] = [this.#scheduler, this.#names[i]];
    const lagMsMax = this.#random.chance(0.3) ? 20_000 : 500;
    const first = { replicas: null as ReplicasRecord | null, hasMetMembers: true, nodes: () => this.#nodesAt(i) };
    const watched = Object.create(shard, { drop: { value: () => this.#drop(name, shard) } });
    const keeper = new ReplicaKeeper(name, first, [watched]);
    this.#shards[i] = shard;
    this.#heard[i].clear();
    let readAtMs = 0;
    const tick = (): void => {
      if (!life.isAlive) return;
      scheduler.after(tickMs, tick);
      if (!life.answers) return;
      if (scheduler.nowMs >= readAtMs) {
        // After a start, it acts only once it has caught up. Later it may be between two records.
        const read = first.replicas === null ? Number.POSITIVE_INFINITY : this.#records.indexOf(first.replicas) + 1;
        first.replicas = this.#records[this.#isSettling ? Number.POSITIVE_INFINITY : read] ?? this.#records.at(-1);
        readAtMs = scheduler.nowMs + this.#random.integer(lagMsMax);
      }
      keeper.tick();
      const { report } = keeper;
      if (report?.complete.length) this.#copies.add(name);
      const heard = { facts: { node: name, replicas: report }, atMs: scheduler.nowMs };
      for (const all of this.#heard) {
        const hear = () => (all.get(name)?.atMs ?? -1) < heard.atMs && all.set(name, heard);
        scheduler.after(this.#random.integer(2500), hear);
      }
    };
    scheduler.after(this.#random.integer(tickMs), tick);
  }

  #nodesAt(i: number): KnownNode[] {
    const { nowMs } = this.#scheduler;
    return [...this.#heard[i].values()].map(({ facts, atMs }) => ({ ...facts, heardMs: nowMs - atMs }) as KnownNode);
  }

  #drop(name: string, shard: KeptShard): Promise<void> {
    this.#listener.note(`${name} deletes its replica`);
    if (this.#copies.delete(name)) this.drops++;
    if (this.#copies.size < 3)
      this.#listener.fail(new Violation(`${name} deletes its replica, and only ${[...this.#copies]} have one`));
    return shard.drop();
  }
}
