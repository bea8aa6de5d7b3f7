/** Tenants with what they use of their quotas. Operators see all of them; others see their own. */
import type { QuotaName, TenantRow, TenantUse } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { linkTo, place } from '../frame/place.ts';
import { broker } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { Allowed, useWhoAmI } from '../live/rights.tsx';
import { Drawer } from '../parts/drawer.tsx';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Time } from '../parts/time.tsx';
import { count, counted, size } from '../parts/words.ts';

const pageSize = 100;
const defaultTenant = '00000000-0000-0000-0000-000000000001';

interface QuotaFacts {
  readonly name: string;
  /** What the quota limits; null: it limits a rate, which the broker does not tell. */
  readonly use: keyof TenantUse | null;
  readonly text: (value: number) => string;
}

/** In the order in which they are shown. */
const quotaTable: Readonly<Record<QuotaName, QuotaFacts>> = {
  maxQueues: { name: 'Queues', use: 'queues', text: count },
  maxPartitions: { name: 'Lanes', use: 'partitions', text: count },
  maxGroups: { name: 'Groups', use: 'groups', text: count },
  maxPositions: { name: 'Cursors', use: 'positions', text: count },
  maxBytes: { name: 'Stored', use: 'bytes', text: size },
  maxKeyBytes: { name: 'Keys', use: 'keyBytes', text: size },
  maxTimers: { name: 'Timers', use: 'timers', text: count },
  maxEphemeralQueues: { name: 'Ephemeral queues', use: 'ephemeralQueues', text: count },
  maxEphemeralBytes: { name: 'Ephemeral memory', use: 'ephemeralBytes', text: size },
  maxParkedPolls: { name: 'Long polls', use: 'parkedPolls', text: count },
  maxMessagesPerSecond: { name: 'Messages per second', use: null, text: count },
  maxEphemeralMessagesPerSecond: { name: 'Ephemeral messages per second', use: null, text: count },
};
const quotas = Object.keys(quotaTable) as QuotaName[];
/** Those with a column in the list. The drawer has all. */
const quotasListed: readonly QuotaName[] = ['maxQueues', 'maxPartitions', 'maxBytes', 'maxKeyBytes'];

/** People know the tenant that everybody belongs to by its role, not by its number. */
function tenantName(tenant: string): string {
  return tenant === defaultTenant ? 'default' : tenant;
}

/** `3 of 200`, with the share as a bar; only the use when there is no limit. */
function Use({ row, quota }: { readonly row: TenantRow; readonly quota: QuotaName }) {
  const { use, text, name } = quotaTable[quota];
  const limit = row.quota[quota];
  if (use === null) return <>{limit === 0 ? 'no limit' : <code>at most {text(limit)}</code>}</>;
  const used = row.use[use];
  if (limit === 0) return <code>{text(used)}</code>;
  return (
    <span class="share">
      <code>
        {text(used)} of {text(limit)}
      </code>
      <meter aria-label={`${name}: share of the quota`} value={Math.min(used, limit)} max={limit} />
    </span>
  );
}

export function TenantsView({ open }: { readonly open: string | undefined }) {
  const caller = useWhoAmI().value.value;
  const isOperator = caller?.tenant === null && caller.access.includes('admin');
  const { after } = place.value.query;
  const list = useLive(JSON.stringify(['tenants', isOperator, after]), async ({ admin }) =>
    isOperator
      ? admin.listTenants({ limit: pageSize, after })
      : { tenants: [await admin.getTenant()], nextAfter: null },
  );
  const page = list.value.value;
  return (
    <>
      <Heading title={isOperator ? 'Tenants' : 'Your tenant'} />
      <Failure of={list} />
      <Table
        title="Usage"
        rows={page?.tenants}
        keyOf={({ tenant }) => tenant}
        beside={
          page?.nextAfter != null && (
            <a class="button" href={linkTo(['tenants'], { after: page.nextAfter })}>
              Next {pageSize}
            </a>
          )
        }
        columns={[
          {
            name: 'Tenant',
            cell: ({ tenant }: TenantRow) => (
              <RowLink to={linkTo(['tenants', tenant], { after })}>{tenantName(tenant)}</RowLink>
            ),
          },
          { name: 'Messages', kind: 'figure', cell: ({ use }) => count(use.messages) },
          ...quotasListed.map((quota) => ({
            name: quotaTable[quota].name,
            kind: 'figure' as const,
            cell: (row: TenantRow) => <Use row={row} quota={quota} />,
          })),
        ]}
        empty="There is none."
      />
      {open !== undefined && <TenantDrawer tenant={open} isOperator={isOperator} after={after} />}
    </>
  );
}

interface DrawerFacts {
  readonly tenant: string;
  readonly isOperator: boolean;
  /** Page of the list behind the drawer. */
  readonly after: string | undefined;
}

function TenantDrawer({ tenant, isOperator, after }: DrawerFacts) {
  const found = useLive(JSON.stringify(['tenant', tenant, isOperator]), ({ admin }) =>
    admin.getTenant(isOperator ? tenant : undefined),
  );
  const row = found.value.value;
  const close = linkTo(['tenants'], { after });
  return (
    <Drawer
      label={`Tenant ${tenantName(tenant)}`}
      row={linkTo(['tenants', tenant], { after })}
      title={<code>{tenantName(tenant)}</code>}
      close={close}
    >
      <Failure of={found} />
      {row !== undefined && (
        <dl class="details">
          {row.createdAt !== null && (
            <div>
              <dt>Since</dt>
              <dd>
                <Time at={row.createdAt} />
              </dd>
            </div>
          )}
          <div>
            <dt>Messages</dt>
            <dd>
              <code>{count(row.use.messages)}</code>
            </dd>
          </div>
          {quotas.map((quota) => (
            <div key={quota}>
              <dt>{quotaTable[quota].name}</dt>
              <dd>
                <Use row={row} quota={quota} />
                {row.exceptions.includes(quota) && <span class="quiet"> set for this tenant</span>}
              </dd>
            </div>
          ))}
        </dl>
      )}
      {row !== undefined && isOperator && (
        <Allowed right="admin">
          <div class="buttons">
            <button type="button" onClick={() => askForQuotas(row)}>
              Quotas …
            </button>
            {tenant !== defaultTenant && (
              <button type="button" onClick={() => askToDelete(row, close)}>
                Delete …
              </button>
            )}
          </div>
        </Allowed>
      )}
    </Drawer>
  );
}

function askForQuotas({ tenant, quota, exceptions }: TenantRow): void {
  ask({
    title: `Quotas of ${tenantName(tenant)}`,
    button: 'Save',
    body: (
      <>
        <p>Leave a field empty for the broker default. 0 means no limit. Sizes are in bytes.</p>
        {quotas.map((name) => (
          <label key={name}>
            {quotaTable[name].name}
            <input
              type="number"
              name={name}
              min={0}
              value={exceptions.includes(name) ? quota[name] : ''}
              placeholder={quota[name] === 0 ? 'no limit' : String(quota[name])}
            />
          </label>
        ))}
      </>
    ),
    run: (fields) => {
      const own = (name: QuotaName): number | null => (exceptions.includes(name) ? quota[name] : null);
      const typed = (name: QuotaName): number | null => (fields.get(name) === '' ? null : Number(fields.get(name)));
      const changed = quotas.filter((name) => typed(name) !== own(name));
      const save = (value: typeof own) => () =>
        broker.value.admin.setQuota({ tenant, ...Object.fromEntries(changed.map((name) => [name, value(name)])) });
      return act(save(typed), 'Quotas saved.', save(own));
    },
  });
}

function askToDelete({ tenant }: TenantRow, next: string): void {
  ask({
    title: `Delete the tenant ${tenant}`,
    button: 'Delete the tenant',
    preview: async () => {
      const { use } = await broker.value.admin.getTenant(tenant);
      return {
        lines: [
          `${counted(use.messages, 'message')} in ${counted(use.queues, 'queue')} and all its keys are permanently deleted.`,
          'Its clients lose access immediately.',
        ],
        typed: tenant,
        run: () => act(() => broker.value.admin.deleteTenant(tenant), `The tenant ${tenant} is deleted.`, null, next),
      };
    },
  });
}
