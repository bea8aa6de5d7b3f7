/** Operations on what the log knows of ephemeral queues: their declarations, and the switch for all of them. */
import type { EphemeralOptions } from '@lanemq/protocol';
import { decideSwitches, declareEphemeral, removeEphemeral } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { DeclarationLog } from '../ephemeral/queue-table.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';

export class EphemeralDeclarations implements DeclarationLog {
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  declare(queue: string, options: EphemeralOptions, reply: Reply<object>): void {
    this.#session.submit(
      new SimpleOperation<object>(() => declareEphemeral(this.#session.context, queue, options), reply),
    );
  }

  remove(queue: string, reply: Reply<{ readonly declared: boolean }>): void {
    const decide = () => ({ declared: removeEphemeral(this.#session.context, queue) });
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  switch(isOn: boolean | null, reply: Reply<{ readonly isOn: boolean }>): void {
    const decide = () => {
      const { ephemeral } = decideSwitches(this.#session.context, isOn === null ? {} : { ephemeral: isOn });
      return { isOn: ephemeral !== false };
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }

  note(reply: Reply<object>): void {
    this.#session.submit(new SimpleOperation<object>(() => ({}), reply));
  }
}
