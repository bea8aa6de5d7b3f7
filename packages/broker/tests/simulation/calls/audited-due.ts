/** Calls about due messages. The auditor hears of each decision. */

import * as delayed from '../../../src/features/delayed/operations.ts';
import type { ChangedDue, DueChangeRequest, DuePage } from '../../../src/features/delayed/views.ts';
import type { AuditedCalls, Result } from './audited-engine.ts';

/** A message that was pushed with a delay, as its producer knows it. */
interface KnownDue {
  readonly queue: string;
  readonly partition: string;
  readonly id: string | null;
  readonly messageId: string;
}

const knownMax = 100;

export class AuditedDue {
  readonly #calls: AuditedCalls;
  /** The latest due messages that clients pushed, newest last. */
  readonly known: KnownDue[] = [];

  constructor(calls: AuditedCalls) {
    this.#calls = calls;
  }

  note(message: KnownDue): void {
    this.known.push(message);
    if (this.known.length > knownMax) this.known.shift();
  }

  change(request: DueChangeRequest, done: (result: Result<ChangedDue>) => void): void {
    const { host } = this.#calls;
    this.#calls.call<ChangedDue, ChangedDue>(
      `due ${JSON.stringify(request)}`,
      done,
      (shard, reply) => shard.run(delayed.changeDue, request, reply),
      (outcome, moment) => {
        host.auditor.due.changed(moment, request, outcome);
        return outcome;
      },
      {
        refused: ({ code }) => {
          const process = host.process();
          if (process?.store !== undefined) host.auditor.due.followClock(process.store.state);
          const nowUs = process?.clock.nowUs() ?? 0;
          if (code === 'not_waiting' && request.partition === null) host.auditor.due.tooLate(request, nowUs);
        },
      },
    );
  }

  list(done: (result: Result<DuePage>) => void): void {
    const filter = {
      queue: null,
      partition: null,
      fromUs: 0,
      untilUs: Number.POSITIVE_INFINITY,
      limit: 1000,
      after: null,
    };
    this.#calls.call<DuePage, DuePage>(
      'list due',
      done,
      (shard, reply) => shard.run(delayed.listDue, filter, reply),
      (page) => {
        this.#calls.host.auditor.due.listed(page);
        return page;
      },
      { decidesWhenEncoded: false },
    );
  }
}
