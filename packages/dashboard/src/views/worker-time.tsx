/** A bar chart of worker time by account. The broker reports only running totals, so the page takes their differences. */
import { useRef } from 'preact/hooks';
import { accountLink } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { duration, rate } from '../parts/words.ts';
import { averageLeases, type Sample } from './worker-time-model.ts';

const windowMillis = 60_000;
const accountsSampled = 50;
const barsShown = 8;

export function WorkerTime({ queue }: { readonly queue: string }) {
  const kept = useRef<readonly Sample[]>([]);
  const live = useLive(JSON.stringify(['worker time', queue]), async () => {
    const { accounts } = await client.value.queue(queue).accounts({ sort: 'leased', limit: accountsSampled });
    const atMs = Date.now();
    kept.current = [...kept.current.filter((sample) => atMs - sample.atMs <= windowMillis), { atMs, accounts }];
    return kept.current;
  });
  const samples = live.value.value;
  if (samples === undefined) return null;
  const seconds = (samples[samples.length - 1].atMs - samples[0].atMs) / 1000;
  const bars = averageLeases(samples).slice(0, barsShown);
  return (
    <figure class="chart">
      <figcaption>Worker time by account</figcaption>
      <p class="quiet">
        {bars.length === 0 ? 'No lanes' : 'Lanes'} leased{' '}
        {seconds === 0 ? 'now' : `${bars.length === 0 ? 'in' : 'on average over'} the last ${duration(seconds)}`}
      </p>
      <ol class="bars">
        {bars.map(([account, leases]) => (
          <li key={account}>
            <a href={accountLink(queue, account)}>
              {kept.current.flatMap(({ accounts }) => accounts).find((each) => each.account === account)?.enqueuedAs ??
                account}
            </a>
            <span>
              <span style={{ width: `${(100 * leases) / bars[0][1]}%` }} />
            </span>
            <code>{leases < 0.1 ? '< 0.1' : rate(leases)}</code>
          </li>
        ))}
      </ol>
    </figure>
  );
}
