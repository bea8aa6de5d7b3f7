/**
 * Lets the quiet queues of a slot pool share their long polls. Replacing a poll would cost a cancellation, which is a write.
 * So all shared polls end at the same moment, and a queue that has become quiet in between joins the others then.
 */
import { limits } from '@lanemq/protocol';
import { afterTurn } from '../host.ts';
import type { ConsumerJob } from './consumer.ts';
import { type PopAnswer, type PopSettings, popMessages } from './pop.ts';
import type { PopStop } from './pop-stop.ts';

/** `ended`: another queue got the response. `failed`: a poll of its own will tell whether this queue is the cause. */
type Outcome = { readonly answer: PopAnswer; readonly asked: PopSettings } | 'ended' | 'failed';

interface Member {
  readonly job: Pick<ConsumerJob<unknown>, 'context' | 'target'>;
  readonly settings: PopSettings;
  readonly stop: PopStop;
  readonly joinedAtMs: number;
  readonly resolve: (outcome: Outcome) => void;
}

/** Time for the responses of polls that have ended together to arrive. */
const gatherMillis = 20;
const waitMillisMin = 200;
/** Proxies limit the length of a URL. */
const namesLengthMax = 3000;

export class SharedPolls {
  readonly #joined: Member[] = [];
  #endsAtMs = 0;

  pop(job: Member['job'], settings: PopSettings, stop: PopStop): Promise<Outcome> {
    return new Promise((resolve) => {
      const joinedAtMs = performance.now();
      if (this.#joined.push({ job, settings, stop, joinedAtMs, resolve }) > 1) return;
      if (joinedAtMs + waitMillisMin < this.#endsAtMs) return afterTurn(() => this.#flush());
      this.#endsAtMs = joinedAtMs + settings.timeoutMillis;
      setTimeout(() => this.#flush(), gatherMillis);
    });
  }

  #flush(): void {
    let [members, length]: [Member[], number] = [[], 0];
    for (const member of this.#joined.splice(0)) {
      length += encodeURIComponent(member.job.target.queue).length;
      if (members.push(member) < limits.popQueuesMax && length < namesLengthMax) continue;
      void this.#send(members);
      [members, length] = [[], 0];
    }
    if (members.length > 0) void this.#send(members);
  }

  async #send(members: readonly Member[]): Promise<void> {
    // The consumers of a pool stop together, so the first one's signals stand for all.
    const [{ job, settings, stop }] = members;
    const least = (name: 'batch' | 'partitions' | 'perPartition'): number =>
      Math.min(...members.map((member) => member.settings[name] ?? limits.popBatchMax));
    const sentAtMs = performance.now();
    const asked: PopSettings = {
      ...settings,
      batch: least('batch'),
      partitions: least('partitions'),
      perPartition: least('perPartition'),
      timeoutMillis: Math.max(1, Math.round(this.#endsAtMs - sentAtMs)),
      anyOf: members.map((member) => member.job.target.queue),
    };
    const answer = await popMessages(job.context, job.target, asked, stop, true).catch(() => null);
    for (const { job, joinedAtMs, resolve } of members) {
      if (answer === null) resolve('failed');
      else if (answer.messages.length > 0 && answer.queue !== job.target.queue) resolve('ended');
      else resolve({ asked, answer: { ...answer, waitedMillis: (answer.waitedMillis ?? 0) + sentAtMs - joinedAtMs } });
    }
  }
}
