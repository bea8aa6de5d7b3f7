/** Serves the page, which reads a job's output from the broker itself. A real server must authenticate its users. */
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { app, summarise } from './tasks.ts';

const { LANEMQ_URL = 'http://127.0.0.1:6632', PORT = '8080' } = process.env;

/** The URL has a short-lived token, which can read only this job's partition. */
async function outputUrl(id: string): Promise<string> {
  const { queue, partition, key } = app.job(id).address;
  // The ID comes from the browser, and a `*` would match other partitions.
  if (partition.includes('*')) throw new TypeError('invalid job ID');
  const { token } = await app.client.issueToken({ grants: [`read:${queue}`], partition });
  const path = ['queues', queue, 'partitions', partition, 'messages', key].map(encodeURIComponent).join('/');
  return `${LANEMQ_URL}/api/v1/resources/${path}/log/events?kind=output&access_token=${token}`;
}

async function respond(request: IncomingMessage): Promise<string> {
  const [, action, id] = (request.url ?? '').split(/[/?]/);
  switch (`${request.method} /${action}`) {
    case 'GET /':
      return readFile(new URL('../../../examples/steps/page.html', import.meta.url), 'utf8');
    case 'POST /documents':
      return (await summarise.enqueue({ text: await text(request) })).id;
    case 'POST /output-url':
      return outputUrl(id);
    case 'POST /review':
      return String(await app.job(id).send('review', (await text(request)) === 'approve'));
    default:
      return '';
  }
}

const server = createServer((request, response) => {
  respond(request).then(
    (body) => response.writeHead(body === '' ? 404 : 200).end(body),
    (error) => response.writeHead(500, { 'content-type': 'text/plain' }).end(String(error)),
  );
});
server.listen(Number(PORT), '127.0.0.1', () => {
  process.stdout.write(`open http://127.0.0.1:${(server.address() as AddressInfo).port}\n`);
});
