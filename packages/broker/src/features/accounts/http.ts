/** Routes under /api/v1/resources/queues/{queue}/accounts. */
import {
  type Account,
  type AccountChanges,
  type AccountList,
  type AccountSettingName,
  accountSettingTable,
  accountSorts,
  limits,
} from '@lanemq/protocol';
import * as v from 'valibot';
import { isoTime, type Times } from '../../answers/iso-time.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { type QueryParameters, shown } from '../../http/exchange/query-parameters.ts';
import { type Answer, ok } from '../../http/exchange/read-route.ts';
import { pauseBody, pauseTerms } from '../groups/http-pause.ts';
import { accountEndpoint } from './http-names.ts';
import * as operations from './operations.ts';
import type { AccountName, AccountView, ListRequest } from './views.ts';

function accountName([queue, account]: readonly string[]): AccountName {
  if (account === '') throw new BadParameter('the account name is empty');
  return { queue, account };
}

function accountJson({ pausedAtUs, terms, groups, ...view }: AccountView, times: Times): Account {
  return {
    ...view,
    paused: pausedAtUs !== 0,
    pausedAt: times.textOrNull(pausedAtUs),
    until: terms?.untilTimeUs ? isoTime(terms.untilTimeUs) : null,
    by: terms?.by || null,
    reason: terms?.reason || null,
    groups,
  };
}

function respond(view: AccountView, _input: unknown, { times }: { readonly times: Times }): Answer {
  return ok(accountJson(view, times));
}

const groupIn = (query: QueryParameters): string | null => query.name('group') ?? query.name('consumerGroup');

function listRequest(queue: string, query: QueryParameters): ListRequest {
  const sent = query.name('sort') ?? 'lag';
  const sort = accountSorts.find((each) => each === sent);
  if (sort === undefined) throw new BadParameter(`sort must be one of ${accountSorts.join(', ')}, got ${shown(sent)}`);
  const after = query.name('after');
  if (after !== null && sort !== 'name') throw new BadParameter('after needs sort=name');
  const limit = Math.min(Math.max(query.integer('limit') ?? limits.accountsPageDefault, 1), limits.accountsPageMax);
  const onlyPaused = query.flag('onlyPaused');
  const overridden = query.flag('overridden') || onlyPaused;
  return { queue, group: groupIn(query), sort, limit, after, overridden, onlyPaused };
}

/** GET … */
export const listAccounts = endpoint({
  query: 'reject',
  admission: 'search',
  input: ({ names, query }) => listRequest(names[0], query),
  operation: operations.list,
  respond: (list, _, { times }) =>
    ok({ ...list, accounts: list.accounts.map((each) => accountJson(each, times)) } satisfies AccountList),
});

/** GET …/{account} */
export const showAccount = accountEndpoint({
  query: 'reject',
  input: ({ names, query }) => ({ ...accountName(names), group: groupIn(query) }),
  operation: operations.show,
  respond,
});

function setting(name: AccountSettingName) {
  const { min, max, isWhole } = accountSettingTable[name];
  const message = `${name} must be null, ${isWhole ? 'or an integer' : '0, or a number'} from ${min} to ${max}`;
  const isValid = (value: number): boolean =>
    isWhole ? Number.isInteger(value) && value >= min && value <= max : value === 0 || (value >= min && value <= max);
  return v.nullish(v.pipe(v.number(message), v.check(isValid, message)));
}

const settingsBody = field.object(
  {
    maxLeasedPartitions: setting('maxLeasedPartitions'),
    maxPerSecond: setting('maxPerSecond'),
    maxSize: setting('maxSize'),
    weight: setting('weight'),
    priority: setting('priority'),
  } satisfies field.Entries<AccountChanges>,
  {
    message: 'the body must be a JSON object with settings',
    unknown: (name) => `an account has no setting ${name}`,
  },
);

/** POST …/{account}/configure */
export const configureAccount = accountEndpoint({
  query: 'reject',
  body: { name: 'bad account body', schema: settingsBody },
  input: ({ names, body }) => ({ ...accountName(names), changes: body as AccountChanges }),
  operation: operations.configure,
  names: () => ({ trustsEscapes: true }),
  respond,
});

/** POST …/{account}/pause */
export const pauseAccount = accountEndpoint({
  query: 'reject',
  body: { name: 'bad account body', schema: v.optional(pauseBody, {}) },
  input: ({ names, body, times }) => ({ ...accountName(names), change: pauseTerms(body, times) }),
  operation: operations.pause,
  respond,
});

/** POST …/{account}/resume */
export const resumeAccount = accountEndpoint({
  query: 'reject',
  input: ({ names }) => ({ ...accountName(names), change: null }),
  operation: operations.pause,
  names: () => ({ removes: 'isPaused' }),
  respond,
});

/** DELETE …/{account} */
export const deleteAccount = accountEndpoint({
  query: 'reject',
  input: ({ names, query }) => ({ ...accountName(names), dryRun: query.flag('dryRun'), force: query.flag('force') }),
  operation: operations.deleteAccount,
  names: ({ force }) => ({ isDestructive: true, removes: 'hasOverrides', trustsEscapes: force }),
  respond: (deletion) => ok(deletion),
});
