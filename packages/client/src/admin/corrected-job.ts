/** The message of a new job that repeats a failed one with other arguments. See docs/internals/job-format.md. */
import { correctedHeader, jobHeaders, parseJson, partsAt, stringifyJson, taskQueueHeader } from '@lanemq/protocol';
import { badArgument } from '../transport/answers.ts';

type Path = readonly (string | number | null)[];

interface Payload {
  readonly task: string;
  readonly args?: unknown;
  readonly js?: readonly (readonly [path: Path, kind: string])[];
  readonly types?: unknown;
  readonly unset?: Readonly<Record<string, readonly string[]>>;
}

/** LaneMQ's other headers tie a job to its key, its deadline or its parent. */
const keptHeader = /^(?!lanemq-|trace(parent|state)$)|^lanemq-(retries|backoff|timeout|priority|django-priority)$/;
/** These hints of TypeScript stand for a value, where the others name its type. */
const valueHints = ['getter', 'same', 'missing', 'undefined'];

const pathOfPointer = (pointer: string): Path =>
  pointer
    .split('/')
    .slice(1)
    .map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'));

const jsonTypeOf = (part: unknown): string => Object.prototype.toString.call(typeof part === 'bigint' ? 0 : part);

/** A corrected date stays a date, but no hint may undo a correction. */
function hintsFor(args: unknown, { args: old, js, types, unset }: Payload): object {
  const isSame = (path: Path): boolean => stringifyJson(partsAt(args, path)) === stringifyJson(partsAt(old, path));
  const hasSameType = (path: Path): boolean =>
    partsAt(args, path).every((part) => partsAt(old, path).some((each) => jsonTypeOf(each) === jsonTypeOf(part)));
  const stillUnset = Object.entries(unset ?? {}).map(([pointer, fields]) => [
    pointer,
    fields.filter((field) => isSame([...pathOfPointer(pointer), field])),
  ]);
  return {
    js: js?.filter(([path, kind]) => (valueHints.includes(kind) ? isSame(path.slice(0, 1)) : hasSameType(path))),
    types,
    unset: unset && Object.fromEntries(stillUnset),
  };
}

/** @param argsText JSON, which is stored as it is written, so that no number is rounded */
export function correctedJob(
  payload: Payload,
  headers: Readonly<Record<string, string>>,
  argsText: string,
): { readonly payloadText: string; readonly headers: Record<string, string> } {
  let args: unknown;
  try {
    args = parseJson(argsText);
  } catch (error) {
    throw badArgument(`the arguments are not JSON: ${(error as Error).message}`);
  }
  if (jsonTypeOf(args) !== jsonTypeOf({}))
    throw badArgument('the arguments must be a JSON object, with each by its name');
  const others = stringifyJson({ task: payload.task, ...hintsFor(args, payload) }) as string;
  const kept = Object.entries(headers).filter(([name]) => keptHeader.test(name));
  return {
    payloadText: `${others.slice(0, -1)},"args":${argsText}}`,
    headers: {
      ...Object.fromEntries(kept),
      [correctedHeader]: headers[jobHeaders.unique] ?? headers[correctedHeader] ?? '1',
      [taskQueueHeader]: '1',
    },
  };
}
