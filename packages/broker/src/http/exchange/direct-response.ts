/** The response to a request that arrived in one piece: writes to the connection without node's objects. */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { type ClientResponse, setField } from './client-response.ts';

/** Text of the header `Date`, made once a second. */
let dateText = '';
let dateUntilMs = 0;

function dateNow(): string {
  const nowMs = Date.now();
  if (nowMs >= dateUntilMs || nowMs < dateUntilMs - 1000) {
    dateText = new Date(nowMs).toUTCString();
    dateUntilMs = Math.floor(nowMs / 1000) * 1000 + 1000;
  }
  return dateText;
}

/** What the head of an answer is made of. */
interface HeadParts {
  readonly status: number;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  /** Further names and values. */
  readonly fields: readonly string[];
  readonly date: string;
  /** Null = the answer ends the connection. */
  readonly keepAliveSeconds: number | null;
}

function textOfHead({ status, headers, fields, date, keepAliveSeconds }: HeadParts): string {
  let lines = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
  for (let i = 0; i < fields.length; i += 2) lines += `${fields[i]}: ${fields[i + 1]}\r\n`;
  for (let i = 0; i < headers.length; i += 2) lines += `${headers[i]}: ${headers[i + 1]}\r\n`;
  const connection = keepAliveSeconds === null ? 'close' : `keep-alive\r\nKeep-Alive: timeout=${keepAliveSeconds}`;
  return `${lines}Date: ${date}\r\nConnection: ${connection}\r\n\r\n`;
}

function isSameHead(a: HeadParts, b: HeadParts): boolean {
  if (a.status !== b.status || a.date !== b.date || a.keepAliveSeconds !== b.keepAliveSeconds) return false;
  return isSameList(a.fields, b.fields) && isSameList(a.headers, b.headers);
}

function isSameList(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The last answer with one status. The next one is often the same, such as that to a push: then no new text is made. */
class LastAnswer {
  #parts: HeadParts | null = null;
  #head = '';
  #body = '';
  #text = '';

  headOf(parts: HeadParts): string {
    if (this.#parts === null || !isSameHead(this.#parts, parts)) {
      this.#parts = parts;
      this.#head = textOfHead(parts);
      this.#text = '';
    }
    return this.#head;
  }

  /** The whole answer, in one text. */
  join(head: string, body: string): string {
    if (head !== this.#head) return head + body;
    if (this.#text === '' || body !== this.#body) {
      this.#body = body;
      this.#text = head + body;
    }
    return this.#text;
  }
}

/** By status: answers to producers, 201, come between those to consumers, 200. */
const lastAnswers = new Map<number, LastAnswer>();

function lastAnswerWith(status: number): LastAnswer {
  let last = lastAnswers.get(status);
  if (last === undefined) {
    last = new LastAnswer();
    lastAnswers.set(status, last);
  }
  return last;
}

export class DirectResponse implements ClientResponse {
  readonly socket: Socket;
  headersSent = false;
  shouldKeepAlive = true;
  readonly #keepAliveMs: number;
  #status = 0;
  readonly #fields: string[] = [];
  /** The head, until the first bytes of the body go with it. */
  #head = '';
  #corks = 0;
  /** Called when the answer is over, or the client has gone. */
  #closeListeners: (() => void)[] | null = null;

  /** @param keepAliveMs time after which an idle connection is closed */
  constructor(socket: Socket, keepAliveMs: number) {
    this.socket = socket;
    this.#keepAliveMs = keepAliveMs;
  }

  get destroyed(): boolean {
    return this.socket.destroyed;
  }

  setHeader(name: string, value: string): void {
    setField(this.#fields, name, value);
  }

  writeHead(status: number, headers: readonly string[]): void {
    const keepAliveSeconds = this.shouldKeepAlive ? Math.floor(this.#keepAliveMs / 1000) : null;
    const parts = { status, headers, fields: this.#fields, date: dateNow(), keepAliveSeconds };
    this.#head = lastAnswerWith(status).headOf(parts);
    this.#status = status;
    this.headersSent = true;
  }

  write(bytes: Uint8Array): void {
    this.flushHeaders();
    this.socket.write(bytes);
  }

  end(body: Uint8Array | string | null = null): void {
    if (typeof body === 'string') {
      this.socket.write(lastAnswerWith(this.#status).join(this.#head, body), 'latin1');
      this.#head = '';
    } else if (body === null) this.flushHeaders();
    else {
      this.cork();
      this.write(body);
    }
    while (this.#corks > 0) this.uncork();
    if (!this.shouldKeepAlive) this.socket.destroySoon();
    if (this.#closeListeners !== null) this.#whenTaken(() => this.closed());
  }

  flushHeaders(): void {
    if (this.#head === '') return;
    this.socket.write(this.#head, 'latin1');
    this.#head = '';
  }

  destroy(): void {
    this.socket.destroy();
  }

  cork(): void {
    this.#corks++;
    this.socket.cork();
  }

  uncork(): void {
    this.#corks--;
    this.socket.uncork();
  }

  // The body has arrived.
  writeContinue(): void {}

  once(event: 'close' | 'finish', listener: () => void): void {
    if (event === 'finish') this.#whenTaken(listener);
    else if (this.#closeListeners === null) this.#closeListeners = [listener];
    else this.#closeListeners.push(listener);
  }

  /** The answer is over, or the client has gone. */
  closed(): void {
    const listeners = this.#closeListeners ?? [];
    this.#closeListeners = null;
    for (const listener of listeners) listener();
  }

  /** Calls `taken` when the kernel has taken all that was written, or the connection has ended. */
  #whenTaken(taken: () => void): void {
    if (this.socket.writableLength === 0) process.nextTick(taken);
    else if (this.socket.writable) this.socket.write('', 'latin1', taken);
    else this.socket.once('close', taken);
  }
}
