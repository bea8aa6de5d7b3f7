/** Who changed or destroyed what: the audit log of the broker. */

import type { AuditEntry } from '@lanemq/protocol';
import { changeQuery, place } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count } from '../parts/words.ts';

const pageSize = 100;

/** `queues −1, messages −5,000` */
function effectsText({ effects }: AuditEntry): string {
  const told = Object.entries(effects).filter(([kind]) => kind !== 'records');
  return told.map(([kind, change]) => `${kind} ${change > 0 ? '+' : '−'}${count(Math.abs(change))}`).join(', ') || '–';
}

function outcomeText({ outcome, path, request, effects }: AuditEntry): string {
  // The stored body may be cut off, so it cannot be parsed.
  const isDryRun = /[?&]dryRun=true(&|$)/.test(path) || /"dryRun"\s*:\s*true/.test(request ?? '');
  return outcome === 'done' && isDryRun && !effects['records'] ? 'dry run' : outcome;
}

export function ChangesView() {
  const { action } = place.value.query;
  const limit = useRowLimit('entries', pageSize);
  const log = useLive(JSON.stringify(['audit', action, limit.rows]), ({ admin }) =>
    admin.getAuditLog({ action, limit: limit.rows }),
  );
  const actions = ['queue', 'group', 'partition', 'lane', 'deadLetter', 'tenant', 'broker', 'token', 'access'];
  return (
    <>
      <Heading title="Audit log" />
      <Failure of={log} />
      <Table
        title="Audit log"
        rows={log.value.value?.entries}
        limit={limit}
        keyOf={({ id }) => id}
        beside={
          <label class="filter">
            <span class="unseen">Entries</span>
            <select value={action ?? ''} onChange={(event) => changeQuery({ action: event.currentTarget.value })}>
              <option value="">All actions</option>
              {actions.map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </label>
        }
        columns={[
          { name: 'Action', cell: ({ action: done }: AuditEntry) => done },
          { name: 'When', cell: ({ at }) => <Time at={at} /> },
          { name: 'Who', cell: ({ subject, address }) => subject ?? address ?? 'unknown' },
          { name: 'Outcome', cell: (entry) => <span title={entry.reason ?? ''}>{outcomeText(entry)}</span> },
          { name: 'Effect', cell: effectsText },
          {
            name: 'Request',
            kind: 'text',
            cell: ({ method, path, request }) => <code class="glimpse">{`${method} ${path} ${request ?? ''}`}</code>,
          },
        ]}
        empty="No entries."
      />
    </>
  );
}
