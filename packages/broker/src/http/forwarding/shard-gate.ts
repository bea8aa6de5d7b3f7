/** What a broker with several shards does beside the work of the first one, on the main thread. */
import type { Refusal, RequestId } from '../../core/mod.ts';
import type { HealthReport, Siblings, SwitchChange } from '../../engine/mod.ts';
import { isRefused } from '../../routing/called.ts';
import { Coordinator } from '../../routing/coordinator.ts';
import type { RefusedRequests } from '../../routing/operations.ts';
import { PlacedTenants, type TenantDirectory } from '../../routing/placed-tenants.ts';
import type { Routing } from '../../routing/router.ts';
import { pause } from '../../routing/shard-time.ts';
import { routedSiblings } from '../../routing/siblings.ts';
import { stepOf, withStep } from '../../routing/steps.ts';
import { noTenant } from '../../routing/transport.ts';
import type { Introductions } from '../access/introductions.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Cluster, OtherShards } from '../gates.ts';
import type { Services } from '../services.ts';
import type { Introduction, NumberedReport, ShardReport } from '../thread-messages.ts';
import { callThread } from './thread-calls.ts';

/** Time that a shard has to report about itself. */
const reportMs = 2000;

/** A shard whose thread does not answer. */
const silent: HealthReport = {
  state: 'failed',
  detail: `the thread of the shard has not responded for ${reportMs} ms`,
  epoch: 0,
  sequence: 0,
  durableSequence: 0,
  storageReady: false,
};

const notOpen: HealthReport = { ...silent, state: 'settling', detail: 'the shard is not open yet' };

/** Pause before failed work is repeated. */
const retryMs = 5000;

export class ShardGate implements OtherShards {
  readonly tenants: PlacedTenants;
  readonly siblings: Siblings;
  readonly coordinator: Coordinator;
  readonly #services: Services;
  readonly #routing: Routing;
  readonly #threads: Introductions;

  /** @param directory null = standalone */
  constructor(services: Services, routing: Routing, directory: TenantDirectory | null, threads: Introductions) {
    this.#services = services;
    this.#routing = routing;
    this.#threads = threads;
    this.tenants = new PlacedTenants(routing, directory, async (name) => {
      await Promise.all([threads.forget(name), this.coordinator.idle(name)]);
    });
    this.siblings = routedSiblings(routing, this.tenants);
    this.coordinator = new Coordinator({
      ...routing,
      isOpen: ({ name, number }) => services.whyGone(name, number) === null,
      publish: (placements) =>
        threads.publish(placements).then(
          () => directory === null,
          () => false,
        ),
    });
  }

  /** Prepares for the first requests. Resolves with the names of deleted tenants of which something was left, and is deleted now. */
  async begin(): Promise<readonly string[]> {
    if (this.#routing.router.isClustered) {
      this.#whenCoordinator(async () => {
        await this.#alignSwitches();
        await this.tenants.deleteRemains();
        await this.tenants.copyQuotas();
      });
      this.#whenCoordinator(() => this.coordinator.recover());
      return [];
    }
    await this.#alignSwitches();
    const remains = await this.tenants.deleteRemains();
    await this.coordinator.reconcile();
    await this.tenants.copyQuotas();
    await this.coordinator.recover();
    return remains;
  }

  /** Tells another thread who sends requests with these headers. */
  introduce(headers: readonly string[]): Promise<Introduction | Refusal | null> {
    return this.#threads.introduce(this.#services, headers);
  }

  /** Notes refused requests in the audit log of their tenant, which is in another shard. Resolves with false when that was not possible. */
  async noteRefused(shard: number, requests: RefusedRequests): Promise<boolean> {
    const answer = await this.#routing.router.call(shard, 'noteRefused', requests);
    return !isRefused(answer);
  }

  /** Sets switches in all other shards. Resolves with a refusal when one of them has not done it. */
  async switch(change: SwitchChange, step?: RequestId): Promise<Refusal | null> {
    const { map, router } = this.#routing;
    const answers = await Promise.all(
      map.further.map((shard) => router.call(shard, 'switchFeatures', change, withStep(noTenant, step))),
    );
    return answers.find(isRefused) ?? null;
  }

  /** Gives the other shards the switches of the first one: new shards do not know them, and one may have failed when they were set. */
  async #alignSwitches(): Promise<void> {
    const switches = await this.#routing.router.call(0, 'switchFeatures', {});
    const refusal = isRefused(switches) ? switches : await this.switch(switches);
    if (refusal !== null) throw new Error(`the switches of the shards could not be set: ${refusal.message}`);
  }

  /** What the other shards say of themselves. `health` leaves out their metrics, which are costly to build. */
  reports(kind: 'report' | 'health' = 'report'): Promise<NumberedReport[]> {
    const { cluster, router } = this.#services;
    // Also for a report that comes too late.
    const count = (report: Pick<ShardReport, 'health' | 'forwarding'>): typeof report => {
      for (const [shard, { counters }] of report.forwarding?.entries() ?? []) {
        const total = router.owners[shard].counters;
        for (const name of Object.keys(total) as (keyof typeof total)[]) total[name] += counters[name];
      }
      return report;
    };
    const reports = this.#routing.map.further.map(async (shard) => {
      // In a cluster, the thread starts once shard 0 is open. A shard without a replica may still count its thread's requests.
      const view = cluster?.owners[shard].view;
      const isOpen = view === undefined || view.facts().epoch > 0 || (kind === 'report' && !view.isHeld);
      const report = isOpen ? await inTime(callThread(router.transports[shard], kind, null).then(count)) : null;
      const figures = kind === 'report' ? (report as ShardReport | null) : null;
      const health = report?.health ?? (isOpen ? silent : notOpen);
      return { shard, health: cluster?.heartbeats.readiness[shard].health(health) ?? health, figures };
    });
    return Promise.all(reports);
  }

  /** Runs `work` until it succeeds, each time this broker becomes the owner of shard 0. */
  #whenCoordinator(work: () => Promise<void>): void {
    const [owner] = (this.#services.cluster as Cluster).owners;
    let isDone = false;
    let isRunning = false;
    const run = async (): Promise<void> => {
      if (!owner.isSelf) isDone = false;
      if (isRunning) return;
      isRunning = true;
      while (owner.isSelf && !isDone) {
        isDone = true;
        await work().catch(({ message }: Error) => {
          isDone = false;
          this.#services.tellSeldom('coordinator', message);
          return pause(this.#routing.time, retryMs);
        });
      }
      isRunning = false;
    };
    owner.view.watch(() => void run());
    void run();
  }
}

async function inTime<Report>(asked: Promise<Report>): Promise<Report | null> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<null>((resolve) => {
    timer = setTimeout(() => resolve(null), reportMs);
  });
  const figures = await Promise.race([asked.catch(() => null), late]);
  clearTimeout(timer);
  return figures;
}

/** Calls `answer` with what the other shards say of themselves: at once, if there are none. */
export function withReports(
  exchange: Exchange,
  answer: (exchange: Exchange, others: readonly NumberedReport[]) => void,
  kind: 'report' | 'health' = 'report',
): void {
  const { shards } = exchange.services;
  if (shards === null) answer(exchange, []);
  else {
    shards.reports(kind).then(
      (others) => answer(exchange, others),
      (error: Error) => exchange.fail('internal', error.message),
    );
  }
}

/** Sets switches in all other shards, and then in the first one, by `setHere`. */
export function switchEverywhere(exchange: Exchange, change: SwitchChange, setHere: () => void): void {
  const { shards } = exchange.services;
  if (shards === null || Object.keys(change).length === 0) {
    setHere();
    return;
  }
  shards.switch(change, stepOf(exchange.caller, 'switchFeatures')).then(
    (refusal) => (refusal === null ? setHere() : exchange.refuse(refusal)),
    (error: Error) => exchange.fail('retry', error.message),
  );
}
