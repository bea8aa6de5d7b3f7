/** Keys with values: their namespaces, the keys of one, and the locks, which are keys too. */
import type { KvList } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { changeQuery, linkTo, place } from '../frame/place.ts';
import { broker } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { Allowed } from '../live/rights.tsx';
import { Drawer } from '../parts/drawer.tsx';
import { Failure } from '../parts/failure.tsx';
import { Filter } from '../parts/filter.tsx';
import { Heading } from '../parts/heading.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { Value } from '../parts/value.tsx';
import { count, size } from '../parts/words.ts';
import { Locks } from './locks.tsx';

/** The namespace in which locks are kept. */
const lockNamespace = 'queen-locks';
const pageSize = 100;
/** Characters of a value in the table. */
const glimpseLength = 200;

type Key = KvList['rows'][number];

export function KeysView() {
  const namespaces = useLive('key namespaces', ({ admin }) => admin.listKeyNamespaces());
  return (
    <>
      <Heading title="Keys and locks" />
      <Failure of={namespaces} />
      <Locks />
      <Table
        title="Keys"
        rows={namespaces.value.value?.namespaces.filter(({ namespace }) => namespace !== lockNamespace)}
        keyOf={({ namespace }) => namespace}
        columns={[
          {
            name: 'Namespace',
            cell: ({ namespace }) => <RowLink to={linkTo(['keys', namespace])}>{namespace}</RowLink>,
          },
          { name: 'Keys', kind: 'figure', cell: ({ keys }) => count(keys) },
          { name: 'Memory', kind: 'figure', cell: ({ bytes }) => size(bytes) },
        ]}
        empty="No keys."
      />
    </>
  );
}

interface Facts {
  readonly namespace: string;
  /** The key in the drawer; undefined: none is open. */
  readonly open: string | undefined;
}

export function KeysOfNamespace({ namespace, open }: Facts) {
  const { prefix = '', after } = place.value.query;
  const list = useLive(JSON.stringify(['keys', namespace, prefix, after]), ({ admin }) =>
    admin.listKeys(namespace, { prefix, after: after ?? null, limit: pageSize }),
  );
  const page = list.value.value;
  const texts = new Map(page?.rows.map(({ key }, index) => [key, page.texts[index].slice(0, glimpseLength)]));
  const query = { prefix, after };
  return (
    <>
      <Heading up={[['Keys', linkTo(['keys'])]]} title={namespace} isName />
      <Failure of={list} />
      <Table
        title="Keys"
        rows={page?.rows}
        keyOf={({ key }) => key}
        beside={
          <span class="filters">
            <Filter
              label="Key prefix"
              value={prefix}
              change={(text) => changeQuery({ prefix: text, after: undefined })}
            />
            {after !== undefined && (
              <a class="button" href={linkTo(['keys', namespace], { prefix })}>
                First
              </a>
            )}
            {page?.nextAfter != null && (
              <a class="button" href={linkTo(['keys', namespace], { prefix, after: page.nextAfter })}>
                Next {pageSize}
              </a>
            )}
          </span>
        }
        columns={[
          {
            name: 'Key',
            cell: ({ key }: Key) => <RowLink to={linkTo(['keys', namespace, key], query)}>{key}</RowLink>,
          },
          { name: 'Value', kind: 'text', cell: ({ key }) => <code class="glimpse">{texts.get(key)}</code> },
          { name: 'Written', cell: ({ updatedAt }) => <Time at={updatedAt} /> },
          { name: 'Expires', cell: ({ expiresAt }) => (expiresAt === null ? 'never' : <Time at={expiresAt} />) },
        ]}
        empty={prefix === '' ? 'The namespace has no keys.' : 'No matching keys.'}
      />
      {open !== undefined && <KeyDrawer key={open} {...{ namespace, name: open, query }} />}
    </>
  );
}

interface DrawerFacts {
  readonly namespace: string;
  readonly name: string;
  /** Parameters of the list behind the drawer. */
  readonly query: Readonly<Record<string, string | undefined>>;
}

function KeyDrawer({ namespace, name, query }: DrawerFacts) {
  // Of all keys that begin so, the key itself comes first.
  const found = useLive(JSON.stringify(['key', namespace, name]), ({ admin }) =>
    admin.listKeys(namespace, { prefix: name, limit: 1 }),
  );
  const page = found.value.value;
  const row = page?.rows.find(({ key }) => key === name);
  const close = linkTo(['keys', namespace], query);
  return (
    <Drawer
      label={`Key ${name}`}
      row={linkTo(['keys', namespace, name], query)}
      title={<code>{name}</code>}
      close={close}
    >
      <Failure of={found} />
      {page !== undefined && row === undefined && <p class="empty">The key does not exist.</p>}
      {page !== undefined && row !== undefined && (
        <>
          <dl class="details">
            <div>
              <dt>Written</dt>
              <dd>
                <Time at={row.updatedAt} />
              </dd>
            </div>
            <div>
              <dt>Expires</dt>
              <dd>{row.expiresAt === null ? 'never' : <Time at={row.expiresAt} />}</dd>
            </div>
            <div>
              <dt>Version</dt>
              <dd>
                <code>{row.version}</code>
              </dd>
            </div>
          </dl>
          <Value title="Value" text={page.texts[0]}>
            <Allowed right="read-write" on={namespace} action="keys">
              <button type="button" onClick={() => askToDelete(namespace, row, close)}>
                Delete …
              </button>
            </Allowed>
          </Value>
        </>
      )}
    </Drawer>
  );
}

function askToDelete(namespace: string, { key, version }: Key, next: string): void {
  ask({
    title: `Delete the key ${key}`,
    button: 'Delete the key',
    body: <p>This cannot be undone. The key is kept if it has changed since it was loaded.</p>,
    run: () =>
      act(
        async () => {
          const { applied } = await broker.value.kv.delete(namespace, key, { expect: version });
          if (!applied) throw new Error('the key has changed. Review it and try again');
        },
        `The key ${key} is deleted.`,
        null,
        next,
      ),
  });
}
