/**
 * The fields that an object of a request body may have. A scanner finds those that it reads by their position, and
 * hands every other name to `admit`, so a body with only declared fields costs nothing more.
 */
import { closestName, type WireMessage } from '@lanemq/protocol';
import { ascii, JsonError, type JsonScanner } from './json-scanner.ts';
import { PropertyNames } from './json-text.ts';
import { textOf } from './utf8.ts';

/** Longer names are cut, because clients choose them. */
const shownLengthMax = 64;

/** `retentionSecs (did you mean retentionSeconds?)` */
export function withHint(name: string, known: readonly string[]): string {
  if (name.length > shownLengthMax) return `${name.slice(0, shownLengthMax)}…`;
  const closest = known.includes(name) ? undefined : closestName(name, known);
  return closest === undefined ? name : `${name} (did you mean ${closest}?)`;
}

/** The error for a name that is not declared. @param owner such as `an ack` */
export function undeclaredText(owner: string, name: string, known: readonly string[], kind = 'field'): string {
  const shown = withHint(name, known);
  const remedy = shown !== name ? '' : known.length === 0 ? ': remove it' : `: it takes ${known.join(', ')}`;
  return `${owner} has no ${kind} ${shown}${remedy}`;
}

/** The names of a wire type, which the compiler keeps complete. */
export function namesOf<Type>(names: Record<Type extends unknown ? keyof Type : never, true>): string[] {
  return Object.keys(names);
}

/** A popped message may be sent back as its ack, as a position, or as the source of a link. */
export const messageFields = namesOf<WireMessage>({
  id: true,
  transactionId: true,
  traceId: true,
  data: true,
  headers: true,
  producerSub: true,
  createdAt: true,
  partitionId: true,
  partition: true,
  queue: true,
  leaseId: true,
  consumerGroup: true,
  deliveryAttempt: true,
  offset: true,
  redriven: true,
  hasLog: true,
  expiresAt: true,
  movedTo: true,
});

export class DeclaredFields extends PropertyNames {
  readonly #owner: string;
  readonly #extras: PropertyNames;

  /**
   * @param owner names the object in errors, such as `an ack`
   * @param names the fields that are read
   * @param extras fields that are accepted and have no effect: those that Queen MQ's clients add, or that a returned object has
   */
  constructor(owner: string, names: readonly string[], extras: readonly string[] = []) {
    super(names);
    this.#owner = owner;
    this.#extras = new PropertyNames(extras);
  }

  /** For a name that `find` does not know. Throws JsonError, unless it is an extra, or its value is null and so omitted. */
  admit(scanner: JsonScanner, nameAt: number, valueAt: number): void {
    const extras = this.#extras;
    if (scanner.bytes[valueAt] === ascii.lowerN || extras.find(scanner, nameAt) >= 0) return;
    const name = textOf(scanner.bytes, nameAt, Math.min(extras.after - 1, nameAt + 4 * shownLengthMax));
    throw new JsonError('field', nameAt - 1, undeclaredText(this.#owner, name, this.names));
  }

  /** For an object that is already parsed: the error for its first undeclared field, or null. */
  faultIn(fields: Iterable<readonly [name: string, value: unknown]>): string | null {
    for (const [name, value] of fields) {
      if (value === null || this.names.includes(name) || this.#extras.names.includes(name)) continue;
      return undeclaredText(this.#owner, name, this.names);
    }
    return null;
  }
}
