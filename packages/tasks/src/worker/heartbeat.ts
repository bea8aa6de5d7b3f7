/** Keeps the worker in the broker's list. The responses tell it of changes to its queues. */
import { randomUUID } from 'node:crypto';
import type { LaneError } from '@lanemq/client';
import type { HeartbeatBody, HeartbeatResult, TaskRuns } from '@lanemq/protocol';
import type { QueueRunner, RunnerContext } from './queue-runner.ts';

export const heartbeatMs = 2000;
const timeoutMillis = 10_000;
const otherQueuesMax = 1000;

interface Context extends Pick<RunnerContext, 'app' | 'control' | 'log' | 'leaseThread'> {
  readonly runners: readonly QueueRunner[];
  readonly slots: number;
  /** The queues whose children the worker sweeps. */
  readonly sweptQueues: () => Iterable<string>;
  readonly onArrived: () => void;
  /** The queue was deleted, and a push or pop has brought it back without options. */
  readonly onRecreated: (queue: string) => Promise<void>;
}

export class Heartbeat {
  /** From the latest response. A queue without a hint has to be swept. */
  hints = new Map<string, NonNullable<HeartbeatResult['sweeps']>[number]>();
  readonly #context: Context;
  readonly #id = `2:${randomUUID()}`;
  readonly #queueIds = new Map<string, string | null>();
  #beating: Promise<void> = Promise.resolve();
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The broker may or may not have counted these, so they are sent unchanged until it responds. */
  #unconfirmedRuns: readonly TaskRuns[] = [];
  #runsSequence = 0;
  #isStopped = false;
  #hasWarned = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves after the first heartbeat, whether or not it has arrived. */
  start(): Promise<void> {
    this.#beating = this.#beat().then(() => {
      if (!this.#isStopped) this.#timer = setTimeout(() => this.start(), heartbeatMs);
    });
    return this.#beating;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    await this.#beating;
    if (this.#unconfirmedRuns.length > 0) await this.#send([]);
    await this.#send([]);
  }

  #worker(): Pick<HeartbeatBody, 'id' | 'name' | 'slots'> {
    const { control, slots } = this.#context;
    return { id: this.#id, name: control.jobs.consumerName, slots };
  }

  #queues(): HeartbeatBody['queues'] {
    const { app, runners } = this.#context;
    return runners.map(({ name, tasks, running, unknownSample }) => ({
      queue: name,
      tasks: [...tasks.keys()],
      crons: [...(app.queues.get(name)?.crons.keys() ?? [])],
      unknownTasks: unknownSample.list(),
      running: running.size,
    }));
  }

  #post(body: HeartbeatBody): Promise<HeartbeatResult> {
    const path = '/api/v1/workers/heartbeat';
    return this.#context.control.jobs.request({
      method: 'POST',
      path,
      body,
      hasKey: false,
      attempts: 1,
      timeoutMillis,
    });
  }

  async #beat(): Promise<void> {
    const { runners, onArrived, onRecreated } = this.#context;
    const rows = await this.#send(this.#queues());
    if (rows.length > 0) onArrived();
    for (const [index, runner] of runners.entries()) {
      if (rows[index] === undefined) return;
      const { queueId, resultBytesMax, retryLimit } = rows[index];
      const earlier = this.#queueIds.get(runner.name);
      this.#queueIds.set(runner.name, queueId);
      runner.resultBytesMax = resultBytesMax;
      runner.retryPolicy.queueLimit = retryLimit;
      if (earlier !== undefined && queueId !== null && queueId !== earlier) await onRecreated(runner.name);
    }
  }

  async #send(queues: HeartbeatBody['queues']): Promise<HeartbeatResult['queues']> {
    const { log, runners, sweptQueues, leaseThread } = this.#context;
    const others = new Set(sweptQueues());
    for (const { name } of runners) others.delete(name);
    if (this.#unconfirmedRuns.length === 0) {
      this.#runsSequence += 1;
      this.#unconfirmedRuns = runners
        .flatMap(({ name: queue, tasks }) =>
          Array.from(tasks, ([task, { metrics }]) => ({ queue, task, ...metrics.takeRuns() })),
        )
        .filter((each) => each.runs + each.succeeded + each.failed > 0);
    }
    const body: HeartbeatBody = {
      ...this.#worker(),
      queues,
      runs: this.#unconfirmedRuns,
      runsSequence: this.#runsSequence,
      ...(others.size > 0 && { otherQueues: [...others].slice(0, otherQueuesMax) }),
    };
    if (leaseThread !== null) leaseThread.heartbeat = { ...this.#worker(), queues };
    try {
      const result = await this.#post(body);
      this.#unconfirmedRuns = [];
      this.hints = new Map(result.sweeps?.map((hint) => [hint.queue, hint]));
      return result.queues ?? [];
    } catch (error) {
      const { retriable, message, status } = error as LaneError;
      this.hints.clear();
      // Repeating a body that is invalid or too large would keep the worker off the list.
      if (status === 400 || status === 413) this.#unconfirmedRuns = [];
      // The consumers report an outage.
      if (retriable || this.#isStopped || this.#hasWarned) return [];
      this.#hasWarned = true;
      log('warn', `the worker is not listed, since its heartbeat was refused: ${message}`);
      return [];
    }
  }
}
