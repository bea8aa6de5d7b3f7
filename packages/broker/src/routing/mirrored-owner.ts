/** A shard's leader as the other threads of a member know it: from the main thread, which sends them its state. */
import type { ClusterNode } from '../engine/mod.ts';
import { KnownOwner, type Owner, type ShardOwner } from './shard-owner.ts';

export type OwnerState = Pick<ShardOwner, 'isSelf' | 'isCutOff' | 'node' | 'replaced' | 'silences'>;

export function stateOf({ isSelf, isCutOff, node, replaced, silences }: ShardOwner): OwnerState {
  return { isSelf, isCutOff, node: node && { node: node.node, url: node.url }, replaced, silences };
}

export class MirroredOwner extends KnownOwner {
  readonly view: Owner['view'];
  #state: OwnerState = { isSelf: false, isCutOff: false, node: null, replaced: undefined, silences: 0 };

  constructor(shard: number, view: Owner['view'], holdMs: number) {
    super(shard, holdMs);
    this.view = view;
  }

  get isSelf(): boolean {
    return this.#state.isSelf;
  }

  get isCutOff(): boolean {
    return this.#state.isCutOff;
  }

  get node(): ClusterNode | null {
    return this.#state.node;
  }

  get replaced(): string | undefined {
    return this.#state.replaced;
  }

  update(state: OwnerState): void {
    const before = this.#state;
    this.#state = state;
    if (state.silences !== before.silences) this.tellSilence();
    if (JSON.stringify(state) !== JSON.stringify(before)) this.tellChange();
  }
}
