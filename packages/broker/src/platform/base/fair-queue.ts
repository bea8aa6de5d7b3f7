/**
 * A queue whose elements belong to tenants. Each tenant has a line of its own, first come, first served, and the lines take
 * turns by the work that their elements are: a tenant with thousands of elements waits for itself, and the others wait for a
 * small share of its work. One line alone is served without any of this.
 */
import { Fifo } from './fifo.ts';

/** An element may be larger than many shares; its tenant then waits for at most so many rounds. */
const roundsWaitedMax = 16;

class Line<Element extends object> {
  readonly tenant: number;
  readonly elements = new Fifo<Element>();
  /** Work that is left of the share; below 0 when the last element was larger. */
  left: number;

  constructor(tenant: number, share: number) {
    this.tenant = tenant;
    this.left = share;
  }
}

export class FairQueue<Element extends object> {
  /** Elements of all lines. */
  size = 0;
  /** Work that a line may do before the next one is served. */
  readonly #share: number;
  /** The line that is being served. */
  #served: Line<Element>;
  /** Lines with elements that wait until they are served. */
  readonly #waiting = new Fifo<Line<Element>>();
  readonly #lines = new Map<number, Line<Element>>();
  /** The line that got the last element. */
  #pushedTo: Line<Element>;

  /** @param share work that a tenant may do before it is the next one's turn, in the unit of `spend` */
  constructor(share: number) {
    this.#share = share;
    this.#served = new Line(0, share);
    this.#lines.set(0, this.#served);
    this.#pushedTo = this.#served;
  }

  /** True when elements of several tenants wait. */
  get isShared(): boolean {
    return this.#waiting.size > 0;
  }

  push(tenant: number, element: Element): void {
    if (this.#pushedTo.tenant !== tenant) this.#pushedTo = this.#lineOf(tenant);
    this.#pushedTo.elements.push(element);
    this.size++;
  }

  #lineOf(tenant: number): Line<Element> {
    let line = this.#lines.get(tenant);
    if (line === undefined) {
      line = new Line(tenant, this.#share);
      this.#lines.set(tenant, line);
      this.#waiting.push(line);
    }
    return line;
  }

  /** Removes and returns the next element; null when there is none. */
  shift(): Element | null {
    while (this.#waiting.size > 0 && (this.#served.elements.size === 0 || this.#served.left <= 0)) this.#serveNext();
    const element = this.#served.elements.shift();
    if (element !== null) this.size--;
    return element;
  }

  #serveNext(): void {
    const { tenant, elements } = this.#served;
    if (elements.size > 0) this.#waiting.push(this.#served);
    else this.#lines.delete(tenant);
    this.#served = this.#waiting.shift() as Line<Element>;
    this.#served.left = Math.min(this.#served.left + this.#share, this.#share);
    // A line that was given up must not get elements any more.
    if (this.#pushedTo.elements.size === 0) this.#pushedTo = this.#served;
  }

  /** Takes the work of the element that was removed last from the share of its tenant. */
  spend(work: number): void {
    this.#served.left = Math.max(this.#served.left - work, -roundsWaitedMax * this.#share);
  }
}
