/**
 * Reads of many rows, in slices: a queue can have a million partitions, and a walk over them must not delay the pushes
 * that arrive meanwhile. A walk continues in the next turn when the budget of its turn is used up.
 *
 * Rows may change during a walk, so its sums are exact only while nothing changes. Rows that were removed meanwhile are
 * left out, because a walk finds its place again by number and not by index.
 */
import type { Refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { FetchedFacts } from '../store/store-access.ts';
import { isRefusal, type Operation } from './operations.ts';
import type { TurnBudget } from './turn-budget.ts';

/** Rows that a walk examines between two yields. */
export const walkStepRows = 500;

/**
 * Partitions that cost as much as one row when a walk only compares their times or names. A search through a million of them takes 50
 * turns then, each of which waits for the requests that have come meanwhile.
 */
export const comparedPerRow = 4;

/** Yields the number of rows examined since the last yield; returns the outcome. */
export type Walk<Outcome> = Generator<number, Outcome | Refusal, undefined>;

export class WalkOperation<Outcome extends object | null> implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #budget: TurnBudget;
  readonly #begin: () => Walk<Outcome>;
  readonly #reply: Reply<Outcome>;
  #walk: Walk<Outcome> | null = null;
  #refusal: Refusal | null = null;

  constructor(budget: TurnBudget, begin: () => Walk<Outcome>, reply: Reply<Outcome>) {
    this.#budget = budget;
    this.#begin = begin;
    this.caller = reply.caller;
    this.#reply = reply;
  }

  decide(): 'done' | 'needs-load' | 'later' {
    this.#walk ??= this.#begin();
    while (this.#budget.left > 0) {
      const step = this.#walk.next();
      if (step.done !== true) {
        this.#budget.spend(step.value);
        continue;
      }
      // Every walk costs at least one row: otherwise any number of empty ones could share a turn.
      this.#budget.spend(1);
      if (isRefusal(step.value) && this.facts.awaited !== null) {
        this.#walk = null;
        return 'needs-load';
      }
      if (isRefusal(step.value)) this.#refusal = step.value;
      else this.#reply.encode(step.value);
      return 'done';
    }
    return 'later';
  }

  release(failure: Refusal | null): void {
    this.#reply.send(failure ?? this.#refusal);
  }
}
