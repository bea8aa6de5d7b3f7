/** Checks filters against a payload type. Only the given path is followed, so large and recursive types stay cheap. */
import type { FetchedRecord, FilterValue } from '@lanemq/protocol';

/** A queue from `client.queue()` whose stored payloads have the type `T`. */
export interface QueueOf<T> {
  /** Name of the queue. */
  readonly name: string;
  /** Carries the payload type. */
  follow(partition: string): AsyncIterable<FetchedRecord<T>>;
}

/** The payload type of one queue, or the union for several. */
export type SourcePayload<Queues> = Queues extends readonly (infer Queue)[]
  ? SourcePayload<Queue>
  : Queues extends QueueOf<infer T>
    ? T
    : never;

type AsJson<T> = unknown extends T
  ? unknown
  : T extends { toJSON(): infer Json }
    ? Json
    : Exclude<T, undefined | ((...args: never) => unknown)>;

type Child<T, Key extends string> = unknown extends T
  ? unknown
  : T extends readonly unknown[]
    ? Key extends `${number}`
      ? T[Key extends keyof T ? Key : number]
      : never
    : T extends FilterValue
      ? never
      : T[(Key | (Key extends `${infer Index extends number}` ? Index : never)) & keyof T];

type Dotted<T, Path extends string> = Path extends `${infer Key}.${infer Rest}`
  ? Dotted<AsJson<Child<T, Key>>, Rest>
  : AsJson<Child<T, Path>>;

/** Follows what comes after a closing bracket. */
type After<T, Rest extends string> = Rest extends ''
  ? T
  : Rest extends `.${infer Path}`
    ? At<T, Path>
    : Rest extends `[${string}`
      ? At<T, Rest>
      : never;

/** The first key in brackets, with the path before and after it. */
type Split<Path extends string> = Path extends `${infer Head}[${infer Tail}`
  ? Tail extends `"${infer Key}"]${infer Rest}`
    ? [Head, Key, Rest]
    : Tail extends `'${infer Key}']${infer Rest}`
      ? [Head, Key, Rest]
      : null
  : null;

type Parent<T, Head extends string> = Head extends '' ? T : Dotted<T, Head>;

/** A key with an escape is not checked. */
type At<T, Path extends string> =
  Split<Path> extends [infer Head extends string, infer Key extends string, infer Rest extends string]
    ? Key extends `${string}${'\\' | "''"}${string}`
      ? unknown
      : After<AsJson<Child<Parent<T, Head>, Key>>, Rest>
    : Dotted<T, Path>;

type Keys<T> = T extends FilterValue ? never : T extends readonly unknown[] ? '0' : keyof T & string;

type Step<Key extends string> = Key extends '' | `${string}.${string}` ? `["${Key}"]` : `.${Key}`;

/** The steps that exist where `Path` goes wrong. */
type Steps<T, Path extends string> = Path extends `${infer Key}.${infer Rest}`
  ? [Keys<At<T, Key>>] extends [never]
    ? Step<Keys<T>>
    : `.${Key}${Steps<At<T, Key>, Rest>}`
  : Step<Keys<T>>;

/** The paths that exist where `Path` goes wrong, for completion and error messages. */
type Alternatives<T, Path extends string> =
  Steps<T, Path extends `${infer Head}[${string}` ? `${Head}.` : Path> extends infer Found
    ? Found extends `.${infer Field}`
      ? Field
      : never
    : never;

interface Fields<T> {
  readonly queue: string;
  readonly partition: string;
  readonly transactionId: string;
  readonly data: T;
}

type HeaderField = `headers.${string}` | `headers["${string}"]` | `headers['${string}']`;

/** The JSON type of a field in messages with the payload `T`; `never` if there is no such field. */
export type FieldValue<T, Field extends string> = Field extends HeaderField ? string : At<Fields<T>, Field>;

/** `Field` if messages with the payload `T` can have it. */
export type FilterField<T, Field extends string> = [FieldValue<T, Field>] extends [never]
  ? Alternatives<Fields<T>, Field>
  : Field;

type Literal<Value> = unknown extends Value ? FilterValue : Extract<Value, FilterValue>;
type Ordered<Value> = Value extends string ? string : Value extends number | bigint ? number | bigint : never;

/** The operators and operands that can match a field of the type `Value`. */
export type FilterTest<Value> =
  | [op: 'exists']
  | [op: 'in', values: readonly Literal<Value>[]]
  | [op: '=' | '==' | '!=' | '<>', value: Literal<Value>]
  | [op: '<' | '<=' | '>' | '>=', value: Ordered<Literal<Value>>]
  | [op: 'prefix' | '!prefix', value: Ordered<Literal<Value>> & string];

/** Options of `readFrom`, for sources with the payload `T`. */
export interface ReadFromOptions<T = unknown, Field extends string = `data${'.' | '['}${string}` | HeaderField> {
  /** The string or number field that names the partition; messages without it are skipped. Default `same`. */
  readonly partitionBy?:
    | 'same'
    | ([Ordered<Literal<FieldValue<T, Field>>>] extends [never]
        ? Exclude<Alternatives<Fields<T>, Field>, Field>
        : Field);
  /** `all` begins with the retained matches. Applies only when the queue becomes a reading queue. Default `now`. */
  readonly start?: 'now' | 'all';
}
