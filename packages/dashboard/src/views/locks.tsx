/** Who holds which lock, and taking one away from its holder. */

import type { LockGetResult, LockList, LockReleaseResult } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, place } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { Failure } from '../parts/failure.tsx';
import { Filter } from '../parts/filter.tsx';
import { Mark } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { Table } from '../parts/table.tsx';
import { Lasting, Time } from '../parts/time.tsx';

const pageSize = 100;

type HeldSlot = LockList['locks'][number];

/** Releases the slot if the same holder still has it. Each renewal gives it another token, so the present one is asked for. */
async function release({ name, namespace, slot, owner, since }: HeldSlot): Promise<boolean> {
  const { locks } = client.value;
  const lock = { name, ...(namespace && { namespace }) };
  const [{ holders }] = (await locks.batch([{ op: 'get', ...lock }])) as LockGetResult[];
  const holder = holders.find((each) => each.slot === slot && each.owner === owner && each.since === since);
  if (holder === undefined) return false;
  const [result] = await locks.batch([{ op: 'release', ...lock, slot, token: holder.token }]);
  return (result as LockReleaseResult).released;
}

/** `name`: how people call what is held. */
function askToRelease(held: HeldSlot, name: string): void {
  const { owner } = held;
  ask({
    title: `Release ${name}`,
    button: 'Release the lock',
    body: (
      <>
        <p>
          <strong>{owner}</strong> has held it for <Lasting since={held.since} />. The next waiting client acquires it
          immediately.
        </p>
        <p>
          {owner} is not stopped, so two holders may run concurrently. Release the lock only if you know that the holder
          is gone.
        </p>
      </>
    ),
    run: () =>
      act(
        () => release(held),
        (isReleased) =>
          isReleased ? `${name} is released.` : `${owner} does not hold ${name} any more: nothing was done.`,
      ),
  });
}

export function Locks() {
  const prefix = place.value.query['lock'] ?? '';
  const limit = useRowLimit('locks', pageSize);
  const list = useLive(JSON.stringify(['locks', prefix, limit.rows]), ({ admin }) =>
    admin.listLocks({ prefix, limit: limit.rows }),
  );
  const page = list.value.value;
  const isSemaphore = ({ name, namespace }: HeldSlot): boolean =>
    page?.locks.some((other) => other.name === name && other.namespace === namespace && other.slot > 0) === true;
  return (
    <>
      <Failure of={list} />
      <Table
        title="Locks"
        limit={limit}
        hasMore={page?.nextAfter != null}
        rows={page?.locks}
        keyOf={({ namespace, name, slot }) => `${namespace}#${name}#${slot}`}
        beside={<Filter label="Lock prefix" value={prefix} change={(text) => changeQuery({ lock: text })} />}
        columns={[
          {
            name: 'Lock',
            cell: (held: HeldSlot) => (
              <span class="state">
                <Mark state="leased" /> {held.name}
                {held.namespace && <span class="quiet">in {held.namespace}</span>}
                {isSemaphore(held) && <span class="quiet">slot {held.slot}</span>}
              </span>
            ),
          },
          { name: 'Holder', kind: 'text', cell: ({ owner }) => <code>{owner}</code> },
          { name: 'Since', cell: ({ since }) => <Time at={since} /> },
          { name: 'Until', cell: ({ expiresAt }) => (expiresAt === null ? 'released' : <Time at={expiresAt} />) },
          {
            name: 'Actions',
            cell: (held) => (
              <Allowed
                right="read-write"
                on={held.namespace ? `queen-locks.${held.namespace}` : held.name}
                action="keys"
              >
                <button
                  type="button"
                  onClick={() => askToRelease(held, isSemaphore(held) ? `${held.name}, slot ${held.slot}` : held.name)}
                >
                  Release …
                </button>
              </Allowed>
            ),
          },
        ]}
        empty={prefix === '' ? 'No locks are held.' : 'No matching locks.'}
      />
    </>
  );
}
