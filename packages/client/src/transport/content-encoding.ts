/** Decodes the response of a proxy that compresses although the request declined that. */
import { LaneError } from '../errors.ts';
import { builtinModule } from '../host.ts';

type Bytes = ReadableStream<Uint8Array<ArrayBuffer>>;

function brotliDecoder(): DecompressionStream | undefined {
  if (builtinModule === undefined) return undefined;
  const { Duplex } = builtinModule('node:stream') as { Duplex: { toWeb(stream: unknown): DecompressionStream } };
  return Duplex.toWeb((builtinModule('node:zlib') as { createBrotliDecompress(): unknown }).createBrotliDecompress());
}

/** Some servers leave out the zlib header of `deflate`. */
async function inflated(body: Bytes): Promise<Bytes> {
  const [head, whole] = body.tee();
  const reader = head.getReader();
  const { value } = await reader.read();
  reader.cancel().catch(() => {});
  return whole.pipeThrough(new DecompressionStream(((value?.[0] ?? 8) & 15) === 8 ? 'deflate' : 'deflate-raw'));
}

/** @throws LaneError `bad_answer` for a compression that it lacks. Other values are ignored, as in `fetch`. */
export async function decoded(body: Bytes, contentEncoding: string, status: number): Promise<Bytes> {
  let bytes = body;
  for (const coding of (contentEncoding.toLowerCase().match(/[^\s,]+/g) ?? []).reverse()) {
    if (coding === 'deflate') bytes = await inflated(bytes);
    else if (coding === 'gzip' || coding === 'x-gzip') bytes = bytes.pipeThrough(new DecompressionStream('gzip'));
    else if (coding === 'br' || coding === 'zstd' || coding === 'compress') {
      const decoder = coding === 'br' ? brotliDecoder() : undefined;
      const message = `the response with status ${status} has Content-Encoding ${coding}: turn that off in the proxy`;
      if (decoder === undefined) throw new LaneError({ code: 'bad_answer', status, message });
      bytes = bytes.pipeThrough(decoder);
    }
  }
  return bytes;
}
