/** POST /internal/nodes, or /internal/shards/N/nodes: a member reports to the leader while it copies a data directory. */
import type { ClusterView, NodeFacts } from '../../engine/mod.ts';
import { ownerMoved } from '../../routing/shard-owner.ts';
import type { Call } from '../call.ts';
import { parseJson, SmallBodyExchange } from '../exchange/small-body.ts';

export class NodesExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad node';
  readonly #view: ClusterView;

  constructor(call: Call, view: ClusterView) {
    super(call);
    this.#view = view;
  }

  /** It may propose many tokens. */
  protected override bodyBytesMax(): number {
    return this.services.options.maxBodyBytes;
  }

  protected received(body: Uint8Array): void {
    if (!this.#view.decidesHere) {
      this.refuse(ownerMoved);
      return;
    }
    // Only brokers with the token of the cluster get here.
    this.#view.hear(parseJson(body) as NodeFacts);
    this.answerValue(200, this.#view.report());
  }
}
