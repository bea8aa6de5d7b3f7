/**
 * Requests about keys, locks and timers, whose refusals have a body of their own: `error` and `reason` are words for programs, and
 * `detail` is for people.
 */
import { type ErrorCode } from '@lanemq/protocol';
import type { BodyBudget } from './body-budget.ts';
import { BodyExchange } from './body-exchange.ts';

export abstract class ReasonedExchange extends BodyExchange {
  protected get budget(): BodyBudget | null {
    return this.isSmall ? null : this.services.bodyBudget;
  }

  protected override get keepsBody(): boolean {
    return false;
  }

  protected refuseWith(code: ErrorCode, reason: string, detail: string, retryAfterSeconds?: number): void {
    this.fail(code, detail, retryAfterSeconds, reason);
  }
}
