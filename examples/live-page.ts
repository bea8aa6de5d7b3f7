/** Progress bars and presence. Open /?name=Anna and /?name=Ben in two windows. */
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { LaneClient } from 'lanemq/client';

const { LANEMQ_URL = 'http://127.0.0.1:6632', PORT = '8080' } = process.env;
const client = new LaneClient(LANEMQ_URL);

// The TTL sets how much history a new subscriber sees.
await client.ephemeral.configure('presence', { ttlSeconds: 3, policy: 'dropOldest' });
await client.ephemeral.configure('progress', { ttlSeconds: 3600, policy: 'dropOldest' });

/** Simulates an export. A lost progress update does not fail it. */
async function exportOrders(): Promise<void> {
  const partition = `export-${randomUUID().slice(0, 8)}`;
  for (let percent = 0; percent <= 100; percent += 5) {
    await client.ephemeral.push('progress', { percent }, { partition }).catch(() => undefined);
    await pause(100);
  }
}

/** Proxies the event stream, so that the broker stays private. Authenticate the user here. */
async function passOn(queue: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const { 'last-event-id': lastId } = request.headers;
  const headers = { accept: 'text/event-stream', ...(lastId === undefined ? {} : { 'last-event-id': String(lastId) }) };
  const url = `${LANEMQ_URL}/api/v1/ephemeral/queues/${queue}/events?from=all`;
  const events = await fetch(url, { headers, signal: gone.signal });
  response.writeHead(events.status, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
  if (events.body !== null) await pipeline(events.body, response);
}

async function bodyOf(request: IncomingMessage): Promise<{ readonly name?: string }> {
  let text = '';
  for await (const piece of request) text += String(piece);
  return JSON.parse(text);
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const [path] = (request.url ?? '').split('?');
  switch (`${request.method} ${path}`) {
    case 'GET /':
      response.setHeader('content-type', 'text/html; charset=utf-8');
      response.end(await readFile(new URL('../../examples/live-page.html', import.meta.url)));
      break;
    case 'GET /events/progress':
    case 'GET /events/presence':
      await passOn(path.slice('/events/'.length), request, response);
      break;
    case 'POST /export':
      void exportOrders();
      response.end();
      break;
    case 'POST /here': {
      const { name = 'somebody' } = await bodyOf(request);
      await client.ephemeral.push('presence', { name });
      response.end();
      break;
    }
    default:
      response.writeHead(404).end();
  }
}

const server = createServer((request, response) => {
  // EventSource reconnects after a dropped connection, but not after an error status.
  answer(request, response).catch(() => response.destroy());
});
server.listen(Number(PORT), '127.0.0.1', () => {
  const address = server.address();
  const port = typeof address === 'object' && address !== null ? address.port : PORT;
  process.stdout.write(`open http://127.0.0.1:${port}/?name=Anna and http://127.0.0.1:${port}/?name=Ben\n`);
});
