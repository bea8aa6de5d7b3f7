/**
 * What an exchange needs of the response to a client. It is node's, but for requests that another broker has passed on in a frame: those have
 * their own, see forwarding/linked-response.ts.
 */
export interface ClientResponse {
  readonly destroyed: boolean;
  readonly headersSent: boolean;
  /** False: the answer ends the connection. */
  shouldKeepAlive: boolean;
  /** Null or without bytes = the client, or the kernel for it, has taken everything. */
  readonly socket: { readonly writableLength: number } | null;
  setHeader(name: string, value: string): unknown;
  /** `headers`: names and values in turn. */
  writeHead(status: number, headers: string[]): unknown;
  write(bytes: Uint8Array): unknown;
  end(bytes?: Uint8Array | null): unknown;
  /** Ends with a text that has one character for each byte. */
  end(text: string, encoding: 'latin1'): unknown;
  destroy(): unknown;
  cork(): void;
  uncork(): void;
  flushHeaders(): void;
  writeContinue(): void;
  /**
   * `close`: the answer is over, or the client has gone. `finish`: the client has taken the whole answer. `cancel`: whoever
   * forwarded the request withdraws it, and the listener must respond soon.
   */
  once(event: 'close' | 'finish' | 'cancel', listener: () => void): unknown;
}

/** Replaces an earlier value, as Node's `setHeader` does: a request that waits for a leader is routed twice. */
export function setField(fields: string[], name: string, value: string): void {
  let at = 0;
  while (at < fields.length && fields[at] !== name) at += 2;
  fields[at] = name;
  fields[at + 1] = value;
}
