/**
 * The status and headers of a response that Node's parser refuses, as it does for a folded header or `name : value`. Node's
 * lenient parser is no alternative, since it also takes a body with malformed chunks for a whole one.
 */
import type { ClientRequest, IncomingHttpHeaders } from 'node:http';

export interface ResponseHead {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
}

const interimHead = /^HTTP\/1\.\d 1\d\d\b.*?\n\r?\n/s;
const finalHead = /^HTTP\/1\.\d ([2-5]\d\d)\b[^\n]*(.*?)\n\r?\n/s;

/** The returned function gives null unless all headers have arrived, because a missing one could change the outcome. */
export function recordHead(request: ClientRequest): () => ResponseHead | null {
  let received = '';
  const record = (chunk: Buffer): void => {
    received += chunk.toString('latin1');
    while (interimHead.test(received)) received = received.replace(interimHead, '');
  };
  request.once('socket', (socket) => {
    socket.prependListener('data', record);
    request.once('response', () => socket.off('data', record));
  });
  return () => {
    const match = finalHead.exec(received);
    if (match === null) return null;
    const fields = match[2].replace(/\r?\n[ \t]+/g, ' ').matchAll(/^([^:\r\n]+):(.*)/gm);
    const entries = [...fields].map(([, name, value]) => [name.trim().toLowerCase(), value.trim()]);
    return { status: Number(match[1]), headers: Object.fromEntries(entries) };
  };
}
