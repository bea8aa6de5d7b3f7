/** Serves the dashboard at `/` and `/ui/`, from memory. Its files have hashed names, so browsers keep them for good. */
import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { originForm } from '../exchange/request-target.ts';
import { noSuchRoute } from '../router.ts';

/** A file of the dashboard, with its compressed forms. */
export interface PageFile {
  readonly name: string;
  readonly bytes: Uint8Array;
  /** Null: the file is compressed by itself. */
  readonly brotli: Uint8Array | null;
  readonly gzip: Uint8Array | null;
}

/** The file that is the page; the others are named by it. */
const entryName = 'index.html';

const types: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  woff2: 'font/woff2',
};

/** Nothing comes from elsewhere, nothing runs that is not in a file of the broker, and no page may frame this one. */
function contentPolicyOf(page: string): string {
  const inlineScripts = [...page.matchAll(/<script>(.*?)<\/script>/gs)].map(
    ([, code]) => `'sha256-${createHash('sha256').update(code).digest('base64')}'`,
  );
  return [
    "default-src 'none'",
    ["script-src 'self'", ...inlineScripts].join(' '),
    ...['style', 'font', 'img', 'connect'].map((kind) => `${kind}-src 'self'`),
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

const headers: Readonly<Record<string, string>> = {
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // The broker recognises requests of its own pages by it where browsers say nothing else.
  'Referrer-Policy': 'same-origin',
  'X-Content-Type-Options': 'nosniff',
  Vary: 'Accept-Encoding',
};

function accepts({ headers: { 'accept-encoding': accepted } }: IncomingMessage, coding: string): boolean {
  return String(accepted ?? '')
    .split(',')
    .some((part) => part.trim() === coding || part.trim().startsWith(`${coding};`));
}

function send(response: ServerResponse, status: number, head: Record<string, string>, body: Uint8Array | string): void {
  response.writeHead(status, { ...head, 'Content-Length': Buffer.byteLength(body) }).end(body);
}

function sendFile(request: IncomingMessage, response: ServerResponse, file: PageFile, contentPolicy: string): void {
  const coding = file.brotli !== null && accepts(request, 'br') ? 'br' : accepts(request, 'gzip') ? 'gzip' : null;
  const packed = coding === 'br' ? file.brotli : coding === 'gzip' ? file.gzip : null;
  if (packed !== null && coding !== null) response.setHeader('Content-Encoding', coding);
  const head = {
    'Content-Security-Policy': contentPolicy,
    ...headers,
    'Cache-Control': file.name === entryName ? 'no-cache' : 'public, max-age=31536000, immutable',
    'Content-Type': types[file.name.slice(file.name.lastIndexOf('.') + 1)] ?? 'application/octet-stream',
  };
  send(response, 200, head, packed ?? file.bytes);
}

/** Serves every path outside the API. */
export class Pages {
  readonly #files = new Map<string, PageFile>();
  #contentPolicy = contentPolicyOf('');

  add(files: readonly PageFile[]): void {
    for (const file of files) {
      if (file.name === entryName) this.#contentPolicy = contentPolicyOf(new TextDecoder().decode(file.bytes));
      for (const folder of ['/', '/ui/']) {
        this.#files.set(file.name === entryName ? folder : `${folder}assets/${file.name}`, file);
      }
    }
  }

  serve(request: IncomingMessage, response: ServerResponse): void {
    const [path] = originForm(request.url ?? '').split('?', 1);
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    const file = this.#files.get(path);
    if (isRead && file !== undefined) sendFile(request, response, file, this.#contentPolicy);
    // Relative, because a proxy may serve the broker below a path that the broker does not know.
    else if (isRead && path === '/ui' && this.#files.size > 0) send(response, 308, { Location: 'ui/' }, '');
    else send(response, 404, { 'Cache-Control': 'no-store', 'Content-Type': 'application/json' }, noSuchRoute(path));
  }
}
