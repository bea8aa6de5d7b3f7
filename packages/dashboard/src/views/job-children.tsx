/** The children of a gather: their outcomes, and pages of links to them. */
import { encodeJobId } from '@lanemq/protocol';
import { useKept } from '../frame/kept-state.ts';
import { linkTo, place } from '../frame/place.ts';
import { jobLink } from '../jobs/questions.ts';
import { Time } from '../parts/time.tsx';
import { count, counted } from '../parts/words.ts';
import type { Address, Gather } from './job-model.ts';

const pageSize = 50;

export function Children({ gather, isFinal }: { readonly gather: Gather; readonly isFinal: boolean }) {
  const { id, children, outcomes, ended, count: total } = gather;
  const rows = children.map((address, index) => ({
    address,
    index,
    outcome: outcomes.get(index) ?? ended.get(address) ?? 'outstanding',
  }));
  const known = [...outcomes.values(), ...rows.flatMap(({ index, outcome }) => (outcomes.has(index) ? [] : outcome))];
  const totals = new Map<string, number>();
  const add = (outcome: string, number: number) => totals.set(outcome, (totals.get(outcome) ?? 0) + number);
  for (const outcome of known) add(outcome, 1);
  if (known.length < total) add(isFinal ? 'unknown' : 'outstanding', total - known.length);
  const parts = [...totals].map(([outcome, number]) => `${count(number)} ${outcome}`);
  return (
    <>
      <p>
        {[counted(total, 'child', 'children'), ...parts].join(', ')}
        {!isFinal && totals.has('outstanding') && (
          <>
            {'; times out'} <Time at={gather.until} />
          </>
        )}
      </p>
      {rows.length > 0 && <Pages id={id} rows={rows} total={total} />}
    </>
  );
}

interface PagesFacts {
  readonly id: string;
  readonly total: number;
  readonly rows: readonly { address: Address; index: number; outcome: string }[];
}

function Pages({ id, rows, total }: PagesFacts) {
  const [isOpen, setOpen] = useKept(`children of ${id}`, false);
  const [{ only, page }, show] = useKept(`page of ${id}`, { only: '', page: 0 });
  const matching = rows.filter(({ outcome }) => only === '' || outcome === only);
  const last = Math.max(0, Math.ceil(matching.length / pageSize) - 1);
  const shown = Math.min(page, last);
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{rows.length < total ? `First ${count(rows.length)} children` : 'Children'}</summary>
      {rows.length > pageSize && (
        <div class="buttons">
          <select
            aria-label="Filter children by outcome"
            value={only}
            onChange={(event) => show({ only: event.currentTarget.value, page: 0 })}
          >
            {[...new Set(['', only, ...rows.map(({ outcome }) => outcome)])].sort().map((each) => (
              <option key={each} value={each}>
                {each || 'All outcomes'}
              </option>
            ))}
          </select>
          <button type="button" disabled={shown === 0} onClick={() => show({ only, page: shown - 1 })}>
            Previous
          </button>
          <button type="button" disabled={shown === last} onClick={() => show({ only, page: shown + 1 })}>
            Next
          </button>
        </div>
      )}
      {matching.slice(shown * pageSize, (shown + 1) * pageSize).map(({ address, index, outcome }) => (
        <p key={index}>
          <JobLink address={address} name={`Child ${index}`} /> {outcome}
        </p>
      ))}
    </details>
  );
}

/** From a job's page it leads to a job's page, and from a message to a message. */
export function JobLink({ address: [queue, lane, id], name }: { readonly address: Address; readonly name: string }) {
  if (place.value.path[0] === 'jobs')
    return (
      <a href={jobLink(encodeJobId({ queue, partition: lane, key: id, outboxUntil: 0 }))}>
        {name} in {queue}
      </a>
    );
  return (
    <a href={linkTo(['queues', queue, 'lanes', lane], { id })}>
      {lane} in {queue}
    </a>
  );
}
