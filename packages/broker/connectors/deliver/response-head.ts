/**
 * Node's strict parser refuses a folded header and `name : value`, which some servers send. Its lenient parser is no
 * alternative, since that takes a body with malformed chunks for a whole one. So the headers are normalized on their way to it.
 */
import { type ClientRequest, type IncomingHttpHeaders, maxHeaderSize } from 'node:http';

export interface ResponseHead {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
}

const interimHead = /^HTTP\/1\.\d 1\d\d\b.*?\n\r?\n/s;
const finalHead = /^HTTP\/1\.\d ([2-5]\d\d)\b.*?\n\r?\n/s;

/**
 * Holds the response back from the parser until all its headers have arrived. The returned function then gives them, for the
 * case that the parser still refuses the response.
 */
export function normalizeHead(request: ClientRequest): () => ResponseHead | null {
  let head: ResponseHead | null = null;
  request.once('socket', (socket) => {
    const { push } = socket;
    let held = '';
    socket.push = (chunk: Buffer | null): boolean => {
      held += chunk?.toString('latin1') ?? '';
      while (interimHead.test(held)) held = held.replace(interimHead, '');
      const match = finalHead.exec(held);
      if (match !== null) {
        const text = match[0].replace(/\r?\n[ \t]+/g, ' ').replace(/^([^:\s]+)[ \t]+:/gm, '$1:');
        const fields = [...text.matchAll(/^([^:\s]+):(.*)/gm)].map(([, name, value]) => [
          name.toLowerCase(),
          value.trim(),
        ]);
        head = { status: Number(match[1]), headers: Object.fromEntries(fields) };
        held = text + held.slice(match[0].length);
      } else if (chunk !== null && held.length <= maxHeaderSize && 'HTTP/1.'.startsWith(held.slice(0, 7))) {
        return true;
      }
      socket.push = push;
      const wantsMore = socket.push(Buffer.from(held, 'latin1'));
      return chunk === null ? socket.push(null) : wantsMore;
    };
  });
  return () => head;
}
