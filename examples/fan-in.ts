/** Reports once when all pages of a document are done, also if some fail. */
import { LaneClient, RetryLater } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const pages = client.queue<string>('pages');
const documents = client.queue<{ pages: string[] }>('scans');
await pages.configure({ retryLimit: 0, forgetAfterSeconds: 3600 });
await documents.configure({ forgetAfterSeconds: 3600 });

// The jobs come first: the status of a message that is not pushed yet is `unknown`, which is final.
const texts = { p1: 'one two', p2: '', p3: 'three' };
await pages.pushMany(Object.entries(texts).map(([id, value]) => ({ partition: id, transactionId: id, value })));
await documents.partition('doc-1').push({ pages: Object.keys(texts) });

const done = new AbortController();
const counting = pages.each().keepResults();
await Promise.all([
  counting.consume(
    ({ data }) => {
      if (data === '') throw new Error('the page is blank');
      return data.split(' ').length;
    },
    { signal: done.signal },
  ),
  documents.each().consume(
    async (document) => {
      const keys = client.kv.of(document);
      const { value: sum = { next: 0, words: 0, failed: 0 } } = await keys.get<Sum>('fan-in', document.id);
      for (const id of document.data.pages.slice(sum.next)) {
        const { final, outcome, result } = await pages.partition(id).status(id);
        if (!final) {
          await keys.put('fan-in', document.id, sum, { ttl: '1d' });
          throw new RetryLater(200);
        }
        if (outcome === 'succeeded') sum.words += Number(result);
        else sum.failed++;
        sum.next++;
      }
      console.log(`${document.partition}: ${sum.words} words, ${sum.failed} failed`);
      done.abort();
    },
    { signal: done.signal },
  ),
]);

type Sum = { next: number; words: number; failed: number };
