/**
 * Whether a queue is a task queue is one stored fact, `Queue.isTaskQueue`. Producers declare it with a job's header or with a
 * schedule, and workers with a heartbeat or a pop. It lasts until the queue is deleted.
 */
import { parentHeader, taskQueueHeader } from '@lanemq/protocol';
import { type PushItems, pushSlice } from '../decisions/commands.ts';
import { type DecisionContext, ensureQueue, findQueue } from '../decisions/decision.ts';
import { oneQueue, tooManyRefusal } from '../decisions/quota.ts';
import { mayHaveOwnHeader } from '../job-options/option-headers.ts';

/** Creates a missing queue, unless the quota refuses that. */
export function declareTaskQueue(context: DecisionContext, name: string): void {
  // The declaration would widen such a token's own pattern to its escaped spelling.
  if (context.scope?.grants.partitions) return;
  const known = findQueue(context, name);
  if (known === undefined && tooManyRefusal(context.state.tenants, context.tenant, oneQueue) !== null) return;
  const queue = known ?? ensureQueue(context, name);
  if (!queue.isTaskQueue && !queue.isHistory) context.journal.queue({ ...queue.record(), isAnnounced: true });
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const noBytes = new Uint8Array(0);
/** The headers of most jobs, which need no parsing. */
const onlyDeclaration = encoder.encode(JSON.stringify({ [taskQueueHeader]: '1' }));

export interface Declarations {
  /** Without the header, so that it takes no space, and a copy of a job declares nothing in another queue. */
  readonly items: PushItems;
  /** 1 for each item that had it. */
  readonly declares: Uint8Array;
}

/** Null if no item has the header. */
export function takeDeclarations(sent: PushItems): Declarations | null {
  let taken: { readonly slices: Int32Array; readonly declares: Uint8Array } | null = null;
  const added: Uint8Array[] = [];
  let length = sent.bytes.length;
  let hasChildren = false;
  for (let item = 0, s = 0; item < sent.count; item++, s += pushSlice.stride) {
    const [start, end] = [s + pushSlice.headersStart, s + pushSlice.headersEnd];
    const headers = otherHeaders(sent.bytes, sent.slices[start], sent.slices[end]);
    if (headers === null) continue;
    const { others } = headers;
    hasChildren ||= headers.isChild;
    taken ??= { slices: sent.slices.slice(0, sent.count * pushSlice.stride), declares: new Uint8Array(sent.count) };
    taken.declares[item] = 1;
    taken.slices[start] = length;
    length += others.length;
    taken.slices[end] = length;
    if (others.length > 0) added.push(others);
  }
  if (taken === null) return null;
  const bytes = added.length === 0 ? sent.bytes : joined([sent.bytes, ...added], length);
  // The arguments of a child may repeat those of an encrypted parent.
  const items = { ...sent, bytes, slices: taken.slices, frames: undefined, ...(hasChildren && { isOwnPush: false }) };
  return { items, declares: taken.declares };
}

interface OtherHeaders {
  readonly others: Uint8Array;
  readonly isChild: boolean;
}

const noOthers: OtherHeaders = { others: noBytes, isChild: false };

/** Null if the declaration is not among the headers. */
function otherHeaders(bytes: Uint8Array, start: number, end: number): OtherHeaders | null {
  if (end - start < onlyDeclaration.length) return null;
  if (end - start === onlyDeclaration.length && onlyDeclaration.every((byte, at) => bytes[start + at] === byte))
    return noOthers;
  if (!mayHaveOwnHeader(bytes, start, end)) return null;
  const { [taskQueueHeader]: value, ...others } = JSON.parse(decoder.decode(bytes.subarray(start, end)));
  if (value !== '1') return null;
  return Object.keys(others).length === 0
    ? noOthers
    : { others: encoder.encode(JSON.stringify(others)), isChild: parentHeader in others };
}

function joined(parts: readonly Uint8Array[], length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
