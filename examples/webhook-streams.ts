/**
 * Streams over 329 recorded GitHub webhooks, partitioned by repository: counts per event type, sessions per
 * repository, and a join of pull requests with their reviews.
 */
import { createRequire } from 'node:module';
import { LaneClient, Stream } from 'lanemq/client';

interface Delivery {
  readonly action?: string;
  readonly repository?: { readonly full_name: string };
  readonly sender?: { readonly login: string };
  readonly pull_request?: { readonly number: number; readonly title?: string };
  readonly review?: { readonly state: string };
}

interface Hook {
  readonly event: string;
  readonly body: Delivery;
}

const { LANEMQ_URL = 'http://127.0.0.1:6632' } = process.env;
await using client = new LaneClient(LANEMQ_URL);

const recorded: { readonly name: string; readonly examples: readonly Delivery[] }[] = createRequire(import.meta.url)(
  '@octokit/webhooks-examples/api.github.com/index.json',
);
const hooks = client.queue<Hook>('webhooks').subscriptionMode('all');
const reviews = client.queue<Hook>('webhooks-of-reviews').subscriptionMode('all');
const entries = recorded.flatMap(({ name: event, examples }) =>
  examples.map((body) => {
    const partition = body.repository?.full_name ?? body.sender?.login ?? event;
    return { partition, value: { event, body } };
  }),
);
const isReview = ({ value }: (typeof entries)[number]) => value.event === 'pull_request_review';
const others = entries.filter((entry) => !isReview(entry));
await hooks.pushMany(others);
await reviews.pushMany(entries.filter(isReview));

const counts = client.queue<{ readonly key: string; readonly count: number }>('webhooks-per-event');
const rests = client.queue<{ readonly key: string; readonly count: number }>('repositories-at-rest');
const reviewed = client.queue<{ readonly pull: string; readonly state: string }>('reviewed-pulls');
const pullOf = ({ data: { body } }: { readonly data: Hook }) =>
  `${body.repository?.full_name}#${body.pull_request?.number}`;

const runs = await Promise.all([
  Stream.from(hooks)
    .keyBy(({ data }) => data.event)
    .windowTumbling({ seconds: 1, idleFlushMs: 500 })
    .aggregate({ count: () => 1 })
    .map(({ count }, { key }) => ({ key, count }))
    .to(counts)
    .run({ queryId: 'webhooks-per-event' }),
  Stream.from(hooks)
    .windowSession({ gap: 2, idleFlushMs: 500 })
    .aggregate({ count: () => 1 })
    .map(({ count }, { key }) => ({ key, count }))
    .to(rests)
    .run({ queryId: 'repositories-at-rest' }),
  Stream.from(hooks)
    .filter(({ data }) => data.event === 'pull_request' && data.body.action === 'closed')
    .keyBy(pullOf)
    .join(Stream.from(reviews).keyBy(pullOf), { within: 60 }, (_, review, { key }) => {
      return { pull: key, state: review.body.review?.state ?? 'unknown' };
    })
    .to(reviewed)
    .run({ queryId: 'reviewed-pulls' }),
]);

/** Reads window results until every webhook is counted, and prints the five largest. */
async function showTop(title: string, queue: typeof counts): Promise<void> {
  const rows: { key: string; count: number }[] = [];
  let remaining = others.length;
  while (remaining > 0) {
    for (const { data } of await queue.commitOnDelivery().batch(100).partitions(64).pop()) {
      rows.push(data);
      remaining -= data.count;
    }
  }
  console.log(title);
  for (const { key, count } of rows.sort((a, b) => b.count - a.count).slice(0, 5)) console.log(`  ${count} ${key}`);
  console.log();
}

await showTop('Most frequent events', counts);
await showTop('Busiest repositories', rests);
console.log('Reviews of closed pull requests');
const firstReviews = reviewed.each().limit(3);
await firstReviews.consume(({ data }) => console.log(`  ${data.pull}: ${data.state}`));
for (const run of runs) await run.stop();
