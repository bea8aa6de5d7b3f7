/** One account: what holds it back in each group, its settings, and its actions. */

import { type Account, type AccountGroup, type AccountSettingName, accountSettingTable } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { groupLink, linkTo, queueLink } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark } from '../parts/mark.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { counted, groupName } from '../parts/words.ts';
import { backlogColumns } from './accounts.tsx';
import { askToPause, resume } from './pausing.tsx';
import { readersText } from './queue-route.tsx';

type Name = Pick<Account, 'queue' | 'account' | 'enqueuedAs'>;

const meanings: Readonly<Record<AccountSettingName, string>> = {
  maxLeasedPartitions: 'Concurrency limit: lanes that a group may lease at a time',
  maxPerSecond: 'Rate limit: messages per second to each group',
  maxSize: 'Backlog limit: pushes beyond it are refused',
  weight: 'Share of worker time',
  priority: 'Higher priorities are served first',
};
const names = Object.keys(meanings) as AccountSettingName[];

function callsOf({ queue, account }: Name) {
  return client.value.queue(queue).account(account);
}

function edit(shown: Account): void {
  const own = (name: AccountSettingName): number | null =>
    shown.overridden.includes(name) ? shown.settings[name] : null;
  ask({
    title: `Settings of ${shown.enqueuedAs ?? shown.account}`,
    button: 'Save',
    body: (
      <>
        <p>An empty field uses the queue's default. A limit of 0 means none.</p>
        <div class="options">
          {names.map((name) => {
            const { min, max, isWhole } = accountSettingTable[name];
            return (
              <div key={name}>
                <label for={`setting-${name}`}>
                  <code>{name}</code>
                </label>
                <input
                  type="number"
                  id={`setting-${name}`}
                  {...{ name, max, min: isWhole ? min : 0, step: isWhole ? 1 : 'any' }}
                  value={own(name) ?? ''}
                  placeholder={own(name) === null ? `${shown.settings[name]} (default)` : ''}
                />
                <span class="quiet">{meanings[name]}</span>
              </div>
            );
          })}
        </div>
      </>
    ),
    run: (fields) => {
      const typed = (name: AccountSettingName): number | null =>
        fields.get(name) === '' ? null : Number(fields.get(name));
      const changed = names.filter((name) => typed(name) !== own(name));
      const save = (value: typeof own) => () =>
        callsOf(shown).configure(Object.fromEntries(changed.map((name) => [name, value(name)])));
      return act(save(typed), 'Settings saved.', save(own));
    },
  });
}

function askToDelete(name: Name): void {
  const { enqueuedAs = name.account } = name;
  ask({
    title: `Delete ${enqueuedAs}`,
    button: 'Delete the account',
    preview: async () => {
      const { existed, partitions, messages, deadLetters, timers, keys, readers } = await callsOf(name).delete({
        dryRun: true,
      });
      if (!existed) return { lines: [`The queue ${name.queue} has nothing of this account.`] };
      return {
        lines: [
          `${counted(messages, 'message')} in ${counted(partitions, 'lane')}, ${counted(deadLetters, 'dead letter')}, ${counted(timers, 'timer')}, ${counted(keys, 'key')} and the account's settings are permanently deleted.`,
          readersText(readers),
        ],
        typed: enqueuedAs,
        run: () =>
          act(
            () => callsOf(name).delete({ force: readers.length > 0 }),
            `The account ${enqueuedAs} is deleted.`,
            null,
            queueLink(name.queue),
          ),
      };
    },
  });
}

export function AccountView({ queue, account }: Name) {
  const live = useLive(JSON.stringify(['account', queue, account]), () => callsOf({ queue, account }).get());
  const shown = live.value.value;
  const name: Name = shown ?? { queue, account };
  return (
    <>
      <Heading
        up={[
          ['Queues', linkTo(['queues'])],
          [queue, queueLink(queue)],
        ]}
        title={name.enqueuedAs ?? account}
        isName
      >
        {shown !== undefined && (
          <>
            <Allowed right="read-write" on={queue}>
              {shown.paused ? (
                <ActionButton class="main" run={() => resume(name)}>
                  Resume
                </ActionButton>
              ) : (
                <button type="button" onClick={() => askToPause(name)}>
                  Pause …
                </button>
              )}
            </Allowed>
            <Allowed right="admin" on={queue}>
              <button type="button" onClick={() => askToDelete(name)}>
                Delete …
              </button>
            </Allowed>
          </>
        )}
      </Heading>
      <Failure of={live} />
      {shown !== undefined && <Details shown={shown} />}
    </>
  );
}

function Details({ shown }: { readonly shown: Account }) {
  const { queue, partitions, settings, overridden, groups, paused, pausedAt, until, by, reason } = shown;
  const isFull = settings.maxSize > 0 && groups.some(({ lag }) => lag >= settings.maxSize);
  return (
    <>
      <section class="answer">
        {paused && (
          <p class="sentence">
            <Mark state="paused" />
            <span>
              Paused <Time at={pausedAt} />
              {by && ` by ${by}`}
              {reason && `: ${reason}`}.{' '}
              {until !== null && (
                <>
                  Ends <Time at={until} />.
                </>
              )}
            </span>
          </p>
        )}
        {isFull && (
          <p class="sentence">
            <Mark state="dead" />
            <span>The backlog is at its limit, so pushes are refused.</span>
          </p>
        )}
        <p class="quiet">An account with {counted(partitions, 'lane')}.</p>
      </section>
      <Table
        title="Groups"
        rows={groups}
        keyOf={({ group }) => group}
        columns={[
          { name: 'Group', cell: ({ group }) => <RowLink to={groupLink(group, queue)}>{groupName(group)}</RowLink> },
          ...backlogColumns((group: AccountGroup) => ({ groups: [group], paused })),
        ]}
        empty="No consumer groups. The first pop creates one."
      />
      <Table
        title="Settings"
        rows={names}
        keyOf={(name) => name}
        beside={
          <Allowed right="read-write" on={queue}>
            <button type="button" onClick={() => edit(shown)}>
              Edit …
            </button>
          </Allowed>
        }
        columns={[
          { name: 'Setting', cell: (name) => <code>{name}</code> },
          { name: 'Value', cell: (name) => <code>{settings[name] || (name === 'priority' ? 0 : 'no limit')}</code> },
          { name: 'Source', cell: (name) => (overridden.includes(name) ? 'this account' : 'default') },
          { name: 'Meaning', kind: 'text', cell: (name) => meanings[name] },
        ]}
        empty=""
      />
    </>
  );
}
