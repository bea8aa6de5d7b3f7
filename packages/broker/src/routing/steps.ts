/**
 * A request that runs several operations records each as a step, in the shard that runs it. A retry then gets the
 * recorded outputs of the steps that are done, and runs the others.
 */
import type { RequestId } from '../core/mod.ts';
import { type Caller, type Reply, RequestNote } from '../engine/mod.ts';
import type { Context } from './transport.ts';

const arrayTypes = { Uint8Array, Uint32Array, Int32Array, Float64Array };

/** Tags what JSON would lose of an output. */
function tagged(_: string, value: unknown): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) };
  return ArrayBuffer.isView(value) ? { $array: value.constructor.name, values: [...(value as Uint8Array)] } : value;
}

function untagged(_: string, value: unknown): unknown {
  const { $number, $array, values } = Object(value) as {
    readonly $number?: string;
    readonly $array?: keyof typeof arrayTypes;
    readonly values: number[];
  };
  if ($array !== undefined) return new arrayTypes[$array](values);
  return $number === undefined ? value : Number($number);
}

/** The identity of one step of the caller's request; undefined = it has no idempotency key. */
export function stepOf({ request }: Caller, step: string): RequestId | undefined {
  return request && { ...request.id, step };
}

export function withStep(context: Context, request: RequestId | undefined): Context {
  return request === undefined ? context : { ...context, request };
}

/** The reply for a step: it records the output, and gives a retry the recorded one. */
export function stepReply<Out>(reply: Reply<Out>, id: RequestId | undefined): Reply<Out> {
  if (id === undefined) return reply;
  const note = new RequestNote(id);
  return {
    caller: Object.assign({}, reply.caller, { request: note }),
    encode: (output) => {
      if (note.wantsResponse) note.response = { kind: 'response', status: 0, body: JSON.stringify(output, tagged) };
      reply.encode(output);
    },
    send: (failure) => {
      if (note.replay !== null) {
        reply.encode(JSON.parse(note.replay.body, untagged) as Out);
        reply.send(null);
      } else reply.send(failure !== null && note.state === 'final' ? { ...failure, isFinal: true } : failure);
    },
  };
}
