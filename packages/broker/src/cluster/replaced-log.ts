/**
 * Halts a log that was created empty in place of one that NATS has lost. A member with an empty data directory cannot tell
 * that log from the one of a new cluster, and would serve none of the messages. Only a member with data can.
 *
 * That member never opens the first shard, so it does not start the others. The members that run them pass the halt on.
 */
import type { ReadableDisk } from '../platform/ports/mod.ts';
import { readMembership } from '../storage/folder/membership.ts';
import {
  decodeFacts,
  decodeFrame,
  encodeFacts,
  encodeFrame,
  type Frame,
  frameKind,
  type Halt,
  type History,
} from './frame.ts';
import type { ClusterHost } from './frame-codec.ts';
import { recoverySteps } from './lost-log.ts';
import { readThrough } from './read-through.ts';

export const replacedLogLimits = {
  /** Interval at which a member that receives nothing checks the log. */
  checkMs: 250,
  /** Time that running members have to halt a new log before its first leader claims it. */
  firstClaimMs: 1500,
  /** Positions at which a halt is offered at once. The last comes first, so that usually only one is taken. */
  positions: 128,
  /** An older log holds data of its own, and a forgotten directory must not stop it. */
  ageMsMax: 86_400_000,
} as const;

type Host = Pick<ClusterHost, 'shared' | 'clock' | 'plain' | 'log'>;

export class ReplacedLog {
  /** Why this member has halted the log; '' = it has not. */
  problem = '';
  readonly #host: Host;
  readonly #disk: ReadableDisk;
  readonly #node: string;
  /** Time of the first frame of the log that was checked last. */
  #checkedFirstMs: number | undefined;
  #isChecking = false;
  /** The reason of the first shard's halt, until this log is halted too. */
  #inherited: string | null = null;

  constructor(host: Host, disk: ReadableDisk, node: string) {
    this.#host = host;
    this.#disk = disk;
    this.#node = node;
  }

  get isHaltDue(): boolean {
    return this.#inherited !== null;
  }

  /** Makes the next check halt this log, because that of the first shard is halted. */
  inherit(reason: string): void {
    this.#inherited = reason;
  }

  /** Never rejects: a check that fails is repeated by the next call. */
  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    await (this.#inherited === null ? this.#check() : this.#passOn(this.#inherited)).catch(() => undefined);
    this.#isChecking = false;
  }

  async #check(): Promise<void> {
    const { shared, log } = this.#host;
    const { first, firstMs } = await shared.ends();
    if (firstMs === this.#checkedFirstMs) return;
    this.problem = '';
    const history = first === 1 && firstMs !== undefined ? await this.#replacingHistory() : null;
    if (history !== null) {
      const reason = `the shared log was created empty, but ${this.#node} has the data of an earlier one. ${recoverySteps}`;
      await this.#halt(history, reason);
      this.problem = reason;
      log('error', `the cluster is halted: ${reason}`);
    }
    this.#checkedFirstMs = firstMs;
  }

  async #passOn(reason: string): Promise<void> {
    const { shared, plain } = this.#host;
    const own = await readMembership(this.#disk);
    const { last } = await shared.ends();
    if (own === null || last === 0) return;
    const frames: Frame[] = [];
    await readThrough(shared, last - 1, last, (_, bytes) => frames.push(decodeFrame(bytes, plain)));
    // A log with another history may be the recovered one.
    if (frames[0].history === own.history && frames[0].kind !== frameKind.halt) await this.#halt(own.history, reason);
    this.#inherited = null;
  }

  async #halt(history: number, reason: string): Promise<void> {
    const { shared, plain } = this.#host;
    const body = encodeFacts({ reason, isReplaced: true } satisfies Halt);
    const halt = encodeFrame({ kind: frameKind.halt, history, epoch: 0, number: 0, body }, plain);
    const { last } = await shared.ends();
    // A busy leader moves the end meanwhile. An append without a condition could arrive late, in a recovered log.
    const { positions } = replacedLogLimits;
    await Promise.any(Array.from({ length: positions }, (_, i) => shared.append(last + positions - 1 - i, halt)));
  }

  /** The log's history, if it has recently begun empty, and later than this directory's. */
  async #replacingHistory(): Promise<number | null> {
    const { shared, plain, clock } = this.#host;
    const own = await readMembership(this.#disk);
    if (own === null || own.isForked === true) return null;
    const frames: Frame[] = [];
    let genesis = null as History['genesis'];
    await readThrough(shared, 0, 1, (_, bytes) => {
      frames.push(decodeFrame(bytes, plain));
      genesis = decodeFacts<History>(frames[0]).genesis;
    });
    if (genesis === null || frames[0].history === own.history) return null;
    const earliestUs = Math.max(own.genesis?.createdAtUs ?? 0, clock.nowUs() - replacedLogLimits.ageMsMax * 1000);
    return genesis.createdAtUs > earliestUs ? frames[0].history : null;
  }
}
