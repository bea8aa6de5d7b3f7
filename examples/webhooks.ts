/** A webhook service: each customer gets its events in order, and delays no other. */
import Fastify from 'fastify';
import { LaneClient, LaneError, RetryLater } from 'lanemq/client';

const client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const webhooks = client.queue('webhooks');
await webhooks.configure({
  retrySchedule: [60_000, 600_000, 3_600_000], // Three retries, then the dead-letter queue.
  maxPerSecondPerPartition: 10,
  retentionEnabled: true,
  completedRetentionSeconds: 7 * 86_400,
});

// These keys belong to the customer's partition, and are deleted with it.
const settingsOf = (customer: string) => client.kv.of({ queue: webhooks.name, partition: customer });

/** Retry-After is a number of seconds or a date. */
function retryAfterMs(header: string): number {
  const ms = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now();
  return Number.isNaN(ms) ? 60_000 : Math.min(Math.max(ms, 1000), 86_400_000);
}

const worker = webhooks
  .concurrency(50)
  .each()
  .consume(async ({ partition: customer, transactionId, data }, { signal }) => {
    const { value: url } = await settingsOf(customer).get<string>('settings', 'url');
    if (!url) throw new Error('the customer has no endpoint');
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'webhook-id': encodeURIComponent(transactionId) },
      body: JSON.stringify(data),
      redirect: 'error',
      signal: AbortSignal.any([signal, AbortSignal.timeout(10_000)]),
    });
    await response.body?.cancel();
    // Uses no retry, and frees this worker until then.
    if (response.status === 429)
      throw new RetryLater(retryAfterMs(response.headers.get('retry-after') ?? ''), 'HTTP 429');
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
  });

type Params = { customer: string; id: string };
const app = Fastify();
app.setErrorHandler((error, _request, reply) => {
  if (!(error instanceof LaneError)) throw error;
  const status = error.code === 'bad_argument' ? 400 : error.status || 503;
  return reply.code(status).send({ code: error.code, error: error.message });
});

app.put<{ Params: Params; Body: { url: string; perSecond?: number } }>(
  '/customers/:customer',
  { schema: { body: { type: 'object', required: ['url'], properties: { url: { type: 'string', format: 'uri' } } } } },
  async ({ params: { customer }, body: { url, perSecond = null } }) => {
    const rate = await webhooks.partition(customer).rateLimit(perSecond); // null: the queue's limit.
    await settingsOf(customer).put('settings', 'url', url, { forever: true });
    return rate;
  },
);

app.delete<{ Params: Params }>('/customers/:customer', ({ params }) => webhooks.partition(params.customer).delete());

// The ID is the deduplication key, so the caller may repeat the request.
app.put<{ Params: Params }>('/customers/:customer/events/:id', async ({ params, body }, reply) => {
  // A push would bring back the partition of an erased customer.
  const { value: url } = await settingsOf(params.customer).get('settings', 'url');
  if (!url) return reply.code(404).send({ error: 'no such customer' });
  const { status } = await webhooks.partition(params.customer).push(body, { transactionId: params.id });
  return reply.code(202).send({ status });
});

app.get<{ Params: Params; Querystring: { waitMs: number } }>(
  '/customers/:customer/events/:id',
  {
    schema: {
      querystring: { type: 'object', properties: { waitMs: { type: 'integer', maximum: 60_000, default: 0 } } },
    },
  },
  ({ params, query }) => webhooks.partition(params.customer).status(params.id, { wait: query.waitMs }),
);

app.delete<{ Params: Params }>('/customers/:customer/events/:id', ({ params }) =>
  webhooks.partition(params.customer).cancel(params.id),
);

console.log(await app.listen({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 3000) }));

// SIGTERM ends the worker. Requests that are being served can still push.
await worker;
await app.close();
await client.close();
