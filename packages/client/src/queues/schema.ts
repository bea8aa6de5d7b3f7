/**
 * Payload types checked by a validator that the program brings: any implementation of Standard Schema, version 1
 * (https://standardschema.dev), such as Zod, Valibot and ArkType. The interfaces are the used part of that standard.
 */
import { LaneError } from '../errors.ts';

/** A defect of a payload. */
export interface SchemaIssue {
  /** Description for people. */
  readonly message: string;
  /** Place in the payload; absent: the whole payload. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** A validator. `Input` is the type of pushed values, `Output` the type that handlers get. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The payload as the schema returns it. @throws LaneError `bad_payload` with the defects found. */
export async function validated<Output>(schema: StandardSchema<unknown, Output>, payload: unknown): Promise<Output> {
  const result = await schema['~standard'].validate(payload);
  if (result.issues === undefined) return result.value;
  const texts = result.issues.map(({ message, path = [] }) => {
    const place = path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');
    return place === '' ? message : `${place}: ${message}`;
  });
  const message = `the payload does not pass the schema: ${texts.join('; ')}`;
  throw new LaneError({ code: 'bad_payload', message, issues: result.issues });
}
