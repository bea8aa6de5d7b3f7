/** The accounts of a queue: who has the workers, and who waits. There may be millions, so never all. */

import { type Account, type AccountGroup, type Block, limits } from '@lanemq/protocol';
import { accountLink, changeQuery, go, place } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Mark, type State } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { type Column, Table } from '../parts/table.tsx';
import { count, duration } from '../parts/words.ts';
import { WorkerTime } from './worker-time.tsx';

const accountsShown = 10;
const sorts = [
  ['lag', 'Largest backlog'],
  ['wait', 'Longest wait'],
  ['leased', 'Most leases'],
  ['overridden', 'With own settings'],
] as const;

const blockWords: Partial<Record<Block, string>> = {
  queue_paused: 'queue paused',
  group_paused: 'group paused',
  account_paused: 'paused',
  leased_partitions: "at the queue's concurrency limit",
  rate: "at the queue's rate limit",
  account_leased_partitions: 'at its concurrency limit',
  account_rate: 'at its rate limit',
};

function standingOf(groups: readonly AccountGroup[], isPaused: boolean): [State, string] {
  const blocks = new Set<Block>(isPaused ? ['account_paused'] : []);
  for (const { blockedBy } of groups) for (const block of blockedBy) blocks.add(block);
  const words = [...blocks].map((block) => blockWords[block] ?? block).join(', ');
  if (words !== '') return [words.includes('paused') ? 'paused' : 'due', words];
  if (groups.length === 0) return ['unattended', 'no group'];
  if (groups.some((each) => each.leasedPartitions > 0)) return ['leased', 'active'];
  if (groups.some((each) => each.readyPartitions > 0)) return ['ready', 'waiting for a worker'];
  return groups.some((each) => each.lag > 0) ? ['due', 'delayed or retrying'] : ['settled', 'caught up'];
}

/** State and backlog of a row that stands for some groups of an account. Each number is the largest of any group. */
export function backlogColumns<Row>(of: (row: Row) => Pick<Account, 'groups' | 'paused'>): Column<Row>[] {
  const largest = (name: string, value: (group: AccountGroup) => number, text = count): Column<Row> => ({
    name,
    kind: 'figure',
    cell: (row) => (of(row).groups.length === 0 ? '–' : text(Math.max(...of(row).groups.map(value)))),
  });
  return [
    {
      name: 'State',
      kind: 'text',
      cell: (row) => {
        const [state, words] = standingOf(of(row).groups, of(row).paused);
        return (
          <span class="state">
            <Mark state={state} /> {words}
          </span>
        );
      },
    },
    largest('Lag', (group) => group.lag),
    largest('Leased', (group) => group.leasedPartitions),
    largest('Ready', (group) => group.readyPartitions),
    largest('Wait', (group) => group.waitSeconds, duration),
  ];
}

export function AccountTable({ queue }: { readonly queue: string }) {
  const sort = sorts.find(([name]) => name === place.value.query['accounts'])?.[0] ?? 'lag';
  const selection = sort === 'overridden' ? { overridden: true } : { sort };
  const limit = useRowLimit('accounts', accountsShown, limits.accountsPageMax);
  const list = useLive(JSON.stringify(['accounts', queue, sort, limit.rows]), () =>
    client.value.queue(queue).accounts({ ...selection, limit: limit.rows }),
  );
  const { accounts, total = 0 } = list.value.value ?? {};
  const open = (event: SubmitEvent): void => {
    event.preventDefault();
    go(accountLink(queue, String(new FormData(event.target as HTMLFormElement).get('account')).trim()));
  };
  return (
    <>
      <WorkerTime queue={queue} />
      <Table
        key={sort}
        title={accounts === undefined ? 'Accounts' : `Accounts: ${count(total)}`}
        rows={accounts}
        limit={limit}
        keyOf={({ account }) => account}
        beside={
          <form class="filters" onSubmit={open}>
            <label class="filter">
              <span class="unseen">Which accounts</span>
              <select value={sort} onChange={(event) => changeQuery({ accounts: event.currentTarget.value })}>
                {sorts.map(([name, text]) => (
                  <option key={name} value={name}>
                    {text}
                  </option>
                ))}
              </select>
            </label>
            <label class="filter">
              <span class="unseen">Open an account</span>
              <input name="account" placeholder="Open an account" autocomplete="off" required />
            </label>
          </form>
        }
        columns={[
          {
            name: 'Account',
            cell: ({ account, enqueuedAs }) => (
              <RowLink to={accountLink(queue, account)}>{enqueuedAs ?? account}</RowLink>
            ),
          },
          ...backlogColumns((account: Account) => account),
        ]}
        empty="None at this moment."
      />
      <Failure of={list} />
    </>
  );
}
