/** Errors that reject a request as invalid, in the error format of its route. */
import type { ErrorCode } from '@lanemq/protocol';
import type { BaseIssue } from 'valibot';

interface InputFacts {
  /** Default: the format's `invalidCode`. */
  readonly code?: ErrorCode;
  /** For the formats that have one. */
  readonly reason?: string;
  readonly issue?: BaseIssue<unknown>;
}

export class BadInput extends Error {
  readonly facts: InputFacts;

  constructor(message: string, facts: InputFacts = {}) {
    super(message);
    this.facts = facts;
  }
}

export class BadParameter extends BadInput {
  override readonly name = 'BadParameter';
}

/** A handler throws it for a rule that its schema cannot check. */
export class BadBody extends BadInput {}
