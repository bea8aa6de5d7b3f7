/** Every action of the dashboard that changes data: what its preview says, and what the broker holds before and after it. */
import type { LaneClient } from '@lanemq/client';
import { JobAdmin } from '@lanemq/client/operator';
import type { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import type { Locator } from 'playwright-core';
import { until } from '../support/clock.ts';

/** Each action has a name of its own for its queue, namespace, lock, customer or tenant. */
export interface Scene {
  readonly client: LaneClient;
  readonly app: App;
  readonly name: string;
}

export interface Action {
  /** Resolves with the link to the view. */
  readonly arrange: (scene: Scene) => Promise<string>;
  readonly button: string;
  /** Missing: it has no dialog. */
  readonly dialog?: {
    readonly fill?: (dialog: Locator, scene: Scene) => Promise<unknown>;
    /** `NAME` stands for the scene's name, here and in `typed`. */
    readonly says: string;
    readonly typed?: string;
    /** The dialog reads its preview from the broker when it opens. */
    readonly reads?: true;
  };
  readonly state: (scene: Scene) => Promise<unknown>;
  readonly before: unknown;
  readonly after: unknown;
  readonly hasUndo?: true;
  /** No grant on the scene's name allows it. */
  readonly needsRole?: true;
}

const hour = 3_600_000;
const reader = ({ client, name }: Scene, group = 'g') =>
  client.queue(name).group(group).subscriptionMode('all').retryPolicy('backoff').leaseSeconds(3600).wait(false);

/** Pushes three messages to the lane `a:1` and two to `b:1`, which the groups `g` and `h` have not read. */
async function lanes(scene: Scene, link: string): Promise<string> {
  const queue = scene.client.queue(scene.name);
  await queue.configure({ accountSeparator: ':', retryDelay: hour });
  const partitions = ['a:1', 'a:1', 'a:1', 'b:1', 'b:1'];
  await queue.pushMany(partitions.map((partition, value) => ({ partition, value, headers: { kind: 'order' } })));
  for (const group of ['g', 'h']) await queue.group(group).seek({ toBeginning: true });
  return link.replace('NAME', scene.name);
}

const at = (link: string) => (scene: Scene) => lanes(scene, link);
const [queueView, laneView] = [at('#/queues/NAME'), at('#/queues/NAME/lanes/a:1?group=g')];
const [groupView, accountView] = [at('#/groups/g/NAME'), at('#/queues/NAME/accounts/a')];

/** Runs `more` after `first`, and keeps the link. */
const and = (first: Action['arrange'], more: (scene: Scene) => Promise<unknown>) => async (scene: Scene) => {
  const link = await first(scene);
  await more(scene);
  return link;
};

async function fail(scene: Scene, status: 'failed' | 'dlq', group = 'g'): Promise<void> {
  await scene.client.ack(await reader(scene, group).partition('a:1').batch(1).pop(), status, { error: 'declined' });
}

export async function deadLetters(scene: Scene, errors: Readonly<Record<string, number>>): Promise<string> {
  for (const [error, length] of Object.entries(errors)) {
    await scene.client.queue(scene.name).pushMany(Array.from({ length }, (_, value) => ({ partition: 'a', value })));
    await scene.client.ack(await reader(scene).batch(length).pop(), 'dlq', { error });
  }
  return `#/dead?queue=${scene.name}`;
}

const timeouts = async (scene: Scene) =>
  `${await deadLetters(scene, { 'timeout after charge was made': 9, timeout: 5 })}&cause=timeout`;
const letters = async ({ client, name }: Scene) => (await client.queue(name).dlq().get()).messages;
async function errorCounts(scene: Scene): Promise<number[]> {
  const errors = (await letters(scene)).map(({ errorMessage }) => errorMessage);
  return [...new Set(errors)].map((error) => errors.filter((each) => each === error).length);
}
const deadGroups = async (scene: Scene) => (await letters(scene)).map(({ consumerGroup }) => consumerGroup).sort();
const groups = async ({ client, name }: Scene) =>
  (await client.admin.listConsumerGroups())
    .filter(({ queueName }) => queueName === name)
    .toSorted((a, b) => a.name.localeCompare(b.name));
const lags = async (scene: Scene) => (await groups(scene)).map(({ totalLag }) => totalLag);
const queueOf = async ({ client, name }: Scene) =>
  (await client.admin.listQueues()).queues.find((queue) => queue.name === name);
const exists = async (scene: Scene) => (await queueOf(scene)) !== undefined;
const stored = async (scene: Scene) => (await queueOf(scene)).messages.total;
const lane = ({ client, name }: Scene) => client.admin.why(name, 'a:1', 'g');
const holds = (kind: string) => async (scene: Scene) =>
  (await lane(scene)).groups[0].reasons.some((reason) => reason.kind === kind);
const account = ({ client, name }: Scene) => client.queue(name).account('a');
const due = async ({ client, name }: Scene) => (await client.admin.listDue({ queue: name })).messages;
const dueView = async ({ client, name }: Scene) => {
  await client.queue(name).push(1, { delayMs: hour });
  return `#/due?queue=${name}`;
};

function pauses(what: string, view: Action['arrange'], kind: string, pause: (scene: Scene) => Promise<unknown>) {
  const state = holds(kind);
  return {
    [`pause ${what}`]: {
      arrange: view,
      button: 'Pause …',
      dialog: { says: 'Delivery stops.' },
      state,
      before: false,
      after: true,
    },
    [`resume ${what}`]: { arrange: and(view, pause), button: 'Resume', state, before: true, after: false },
  } satisfies Record<string, Action>;
}

/** Two jobs of the customer with the scene's name, and one of another. */
function jobs(phase: 'queued' | 'delayed' | 'failed') {
  return async ({ app, client, name }: Scene): Promise<string> => {
    const task = app.queue(name).declare({ name: 'work' });
    for (const account of [name, name, 'other'])
      await task.enqueue({}, { account, ...(phase === 'delayed' && { delay: '1h' }) });
    await client.queue(name).configure({ accountSeparator: ':', forgetAfterSeconds: 3600 });
    if (phase === 'failed')
      await client.ack(await client.queue(name).partitions(3).batch(3).pop(), 'dlq', { error: 'no' });
    return `#/jobs?queue=${name}&account=${name}`;
  };
}

const phases = ({ client, name }: Scene) => new JobAdmin(client.admin).counts({ queues: [name] });
const isCustomerPaused = async ({ client, name }: Scene) => (await client.queue(name).account(name).get()).paused;

async function waitingJob(scene: Scene): Promise<string> {
  const task = scene.app
    .queue(scene.name)
    .task({ name: 'work' }, (_, job) => job.waitFor('approval', { timeout: '1h' }));
  const { id } = await task.enqueue({});
  const worker = new Worker(scene.app, { queues: [scene.name] });
  await worker.start();
  await until(async () => (await phases(scene)).waiting === 1, 'the job waits');
  await worker.stop();
  return `#/jobs/${id}`;
}

const v1 = ({ client, name }: Scene) => client.v1('shop').queue(name);
async function v1View(scene: Scene): Promise<string> {
  await scene.client.v1('shop').ensure();
  await v1(scene).ensure({ partitions: 1 });
  for (const seq of [1, 2]) await v1(scene).enqueue({ key: 'a', seq, value: seq });
  return `#/v1/shop/${scene.name}`;
}
const disabledV1View = and(v1View, (scene) => v1(scene).disable());
async function v1State({ client, name }: Scene) {
  const row = (await client.admin.listQueuesV1('shop')).queues.find(({ queue }) => queue === name);
  return row === undefined ? null : [row.active, row.depth];
}

async function tenantView({ client, name }: Scene): Promise<string> {
  await client.admin.setQuota({ tenant: name, maxQueues: 20 });
  return `#/tenants/${name}`;
}
const maxQueues = async ({ client, name }: Scene) =>
  (await client.admin.listTenants()).tenants.find(({ tenant }) => tenant === name)?.quota.maxQueues;

export const actions: Readonly<Record<string, Action>> = {
  'delete the dead letters of a cause': {
    arrange: timeouts,
    button: 'Delete all',
    dialog: { says: '5 dead letters are permanently deleted', typed: 'NAME', reads: true },
    state: errorCounts,
    before: [5, 9],
    after: [9],
  },
  'replay the dead letters of a cause': {
    arrange: timeouts,
    button: 'Replay all',
    dialog: { says: '5 messages go back', reads: true },
    state: errorCounts,
    before: [5, 9],
    after: [9],
  },
  'replay a dead letter': { arrange: timeouts, button: '^Replay$', state: errorCounts, before: [5, 9], after: [4, 9] },
  'replay in the drawer, for the group in the URL': {
    arrange: and(at('#/queues/NAME/lanes/a:1/0?group=g'), async (scene) => {
      for (const group of ['g', 'h']) await fail(scene, 'dlq', group);
    }),
    button: 'Replay',
    state: deadGroups,
    before: ['g', 'h'],
    after: ['h'],
  },
  'cancel a replay that began elsewhere': {
    arrange: and(timeouts, ({ client, name }) => client.queue(name).dlq().redrive({ perSecond: 0.001 })),
    button: '^Cancel$',
    state: async ({ client, name }) =>
      (await new JobAdmin(client.admin).redrives()).find(({ queue }) => queue === name).state,
    before: 'running',
    after: 'cancelled',
  },
  'delete one dead letter': {
    arrange: and(at('#/dead?queue=NAME&consumerGroup=g'), async (scene) => {
      for (const group of ['g', 'h']) await fail(scene, 'dlq', group);
    }),
    button: '^Delete …',
    dialog: { says: 'can no longer be replayed to g' },
    state: deadGroups,
    before: ['g', 'h'],
    after: ['h'],
  },
  'dead-letter a message': {
    arrange: and(laneView, (scene) => fail(scene, 'dlq', 'h')),
    button: 'Dead-letter message 0',
    state: deadGroups,
    before: ['h'],
    after: ['g', 'h'],
    hasUndo: true,
  },
  'retry a lane now': {
    arrange: and(laneView, (scene) => fail(scene, 'failed')),
    button: 'Retry now',
    state: holds('retrying'),
    before: true,
    after: false,
  },
  'end a lease': {
    arrange: and(laneView, (scene) => reader(scene).partition('a:1').pop()),
    button: 'Retry now',
    dialog: { says: 'holds the lease' },
    state: holds('leased'),
    before: true,
    after: false,
  },
  'retry all lanes now': {
    arrange: and(groupView, async (scene) => {
      for (const delayMs of [0, 0, hour])
        await scene.client.ack(await reader(scene).partition('a:1').batch(1).pop(), 'failed', { delayMs });
    }),
    button: 'Retry all now',
    state: async (scene) => (await lane(scene)).groups[0].reasons.some(({ until }) => until !== null),
    before: true,
    after: false,
  },
  'seek to a typed offset': {
    arrange: laneView,
    button: 'Seek',
    dialog: {
      fill: (dialog) => dialog.getByLabel('Offset', { exact: true }).fill('2'),
      says: '2 that the group has not read',
      typed: 'g',
      reads: true,
    },
    state: lags,
    before: [5, 5],
    after: [3, 5],
  },
  'seek in all lanes': {
    arrange: groupView,
    button: 'Seek',
    dialog: {
      fill: (dialog) => dialog.getByLabel('the next one').check(),
      says: '5 that the group has not read',
      typed: 'g',
      reads: true,
    },
    state: lags,
    before: [5, 5],
    after: [0, 5],
  },
  'push a copy': {
    arrange: at('#/queues/NAME/lanes/b:1/0'),
    button: 'Push a copy',
    state: async ({ client, name }) =>
      (await client.admin.peek(name, 'b:1', { offset: 2 })).records.map(({ data, headers }) => [data, headers]),
    before: [],
    after: [[3, { kind: 'order' }]],
  },
  'cancel a message': {
    arrange: at('#/queues/NAME/lanes/a:1/1'),
    button: 'Cancel message',
    dialog: { says: 'Cancel message 1' },
    state: async ({ client, name }) =>
      (await client.admin.peek(name, 'a:1', { offset: 0 })).records.map(({ states }) => states[0].state),
    before: ['ready', 'ready', 'ready'],
    after: ['ready', 'cancelled', 'ready'],
  },
  'limit the rate of a lane': {
    arrange: laneView,
    button: 'Rate limit',
    dialog: { fill: (dialog) => dialog.getByLabel('Messages per second').fill('7'), says: 'Rate limit of a:1' },
    state: async (scene) => (await lane(scene)).rate?.maxPerSecond,
    before: undefined,
    after: 7,
    hasUndo: true,
  },
  'delete a lane': {
    arrange: laneView,
    button: 'Delete',
    dialog: { says: '3 messages, 0 dead letters', typed: 'a:1', reads: true },
    state: stored,
    before: 5,
    after: 2,
  },
  ...pauses('a lane', laneView, 'partition_paused', ({ client, name }) => client.queue(name).partition('a:1').pause()),
  ...pauses('a group', groupView, 'group_paused', ({ client, name }) => client.queue(name).group('g').pause()),
  ...pauses('a queue', queueView, 'queue_paused', ({ client, name }) =>
    client.queue(name).pause({ until: new Date(Date.now() + hour) }),
  ),
  ...pauses('an account', accountView, 'account_paused', (scene) => account(scene).pause()),
  'limit an account': {
    arrange: accountView,
    button: 'Edit',
    dialog: { fill: (dialog) => dialog.getByLabel('maxSize').fill('9'), says: 'Settings of a' },
    state: async (scene) => (await account(scene).get()).settings.maxSize,
    before: 0,
    after: 9,
    hasUndo: true,
  },
  'delete an account': {
    arrange: accountView,
    button: 'Delete',
    dialog: { says: '3 messages in 1 lane', typed: 'a', reads: true },
    state: stored,
    before: 5,
    after: 2,
  },
  'delete a group': {
    arrange: groupView,
    button: 'Delete',
    dialog: { says: 'It has not read 5 messages', typed: 'g', reads: true },
    state: lags,
    before: [5, 5],
    after: [5],
  },
  'replace a filter': {
    arrange: and(at('#/groups/f/NAME'), (scene) => reader(scene, 'f').where('data > 100').pop()),
    button: 'Edit filter',
    dialog: { fill: (dialog) => dialog.getByRole('textbox').fill('data > 7'), says: 'applies to later pushes' },
    state: async (scene) => (await groups(scene))[0].where,
    before: 'data > 100',
    after: 'data > 7',
  },
  'create a queue': {
    arrange: async () => '#/queues',
    button: 'Create',
    dialog: { fill: (dialog, { name }) => dialog.getByLabel('Name').fill(`${name} `), says: 'Create a queue' },
    state: exists,
    before: false,
    after: true,
  },
  'change an option': {
    arrange: queueView,
    button: 'Edit',
    dialog: { fill: (dialog) => dialog.getByLabel('maxSize', { exact: true }).fill('9'), says: 'Options of NAME' },
    state: async (scene) => (await queueOf(scene)).options.maxSize,
    before: 0,
    after: 9,
    hasUndo: true,
  },
  'shorten the retention': {
    arrange: and(queueView, (scene) => fail(scene, 'dlq', 'h')),
    button: 'Edit',
    dialog: {
      fill: async (dialog) => {
        await dialog.page().waitForTimeout(1100);
        await dialog.getByLabel('retentionEnabled', { exact: true }).check();
        await dialog.getByLabel('retentionSeconds', { exact: true }).fill('1');
      },
      says: 'h loses 4 unread messages at once.',
      typed: 'NAME',
    },
    state: lags,
    before: [5, 4],
    after: [0, 0],
  },
  'delete a queue': {
    arrange: queueView,
    button: 'Delete',
    dialog: { says: '5 messages in 2 lanes', typed: 'NAME', reads: true },
    state: exists,
    before: true,
    after: false,
  },
  'reschedule a message': {
    arrange: dueView,
    button: 'Reschedule',
    dialog: {
      fill: (dialog) => dialog.getByLabel('Due').fill(new Date(Date.now() + 72 * hour).toISOString().slice(0, 16)),
      says: 'message 0',
    },
    state: async (scene) => Date.parse((await due(scene))[0].dueAt) > Date.now() + 24 * hour,
    before: false,
    after: true,
    hasUndo: true,
  },
  'cancel a delayed message': {
    arrange: dueView,
    button: 'Cancel',
    dialog: { says: 'It is never delivered' },
    state: async (scene) => (await due(scene)).length,
    before: 1,
    after: 0,
  },
  'cancel a timer': {
    arrange: async ({ client, name }) => {
      await client.queue(name).create();
      await client.timers.schedule(client.queue(name), 'invoice', 1, { delay: '1h' });
      return `#/due?queue=${name}`;
    },
    button: 'Cancel',
    dialog: { says: 'Cancel the timer invoice' },
    state: ({ client, name }) => client.timers.count(client.queue(name)),
    before: 1,
    after: 0,
  },
  'purge an ephemeral queue': {
    arrange: async ({ client, name }) => {
      for (const value of [1, 2]) await client.ephemeral.push(name, value);
      return `#/ephemeral?name=${name}`;
    },
    button: 'Purge',
    dialog: { says: '2 messages will be deleted', reads: true },
    state: async ({ client, name }) =>
      (await client.ephemeral.queues()).queues.find(({ queue }) => queue === name)?.depth ?? 0,
    before: 2,
    after: 0,
  },
  'delete a key': {
    arrange: async ({ client, name }) => {
      for (const key of ['eur', 'euro']) await client.kv.put(name, key, 1, { ttl: '1h' });
      return `#/keys/${name}/eur`;
    },
    button: 'Delete',
    dialog: { says: 'Delete the key eur' },
    state: async ({ client, name }) => (await client.admin.listKeys(name)).rows.map(({ key }) => key),
    before: ['eur', 'euro'],
    after: ['euro'],
  },
  'release a lock': {
    arrange: async ({ client, name }) => {
      await client.locks.acquire(name, { ttl: '1h', owner: 'worker-7' });
      return `#/keys?lock=${name}`;
    },
    button: 'Release',
    dialog: { says: 'worker-7 is not stopped' },
    state: async ({ client, name }) => (await client.locks.get(name)).held,
    before: true,
    after: false,
  },
  'disable a queue of queue/v1': {
    arrange: v1View,
    button: 'Disable',
    state: v1State,
    before: [true, 2],
    after: [false, 2],
    hasUndo: true,
    needsRole: true,
  },
  'enable a queue of queue/v1': {
    arrange: disabledV1View,
    button: 'Enable',
    state: v1State,
    before: [false, 2],
    after: [true, 2],
    hasUndo: true,
    needsRole: true,
  },
  'empty a queue of queue/v1': {
    arrange: v1View,
    button: 'Empty',
    dialog: { says: '2 uncommitted messages', typed: 'NAME', reads: true },
    state: v1State,
    before: [true, 2],
    after: [true, 0],
    needsRole: true,
  },
  'delete a queue of queue/v1': {
    arrange: disabledV1View,
    button: 'Delete',
    dialog: { says: '2 uncommitted messages', typed: 'NAME', reads: true },
    state: v1State,
    before: [false, 2],
    after: null,
    needsRole: true,
  },
  'change a quota': {
    arrange: tenantView,
    button: 'Quotas',
    dialog: { fill: (dialog) => dialog.getByLabel('Queues', { exact: true }).fill('7'), says: 'Quotas of NAME' },
    state: maxQueues,
    before: 20,
    after: 7,
    hasUndo: true,
    needsRole: true,
  },
  'delete a tenant': {
    arrange: tenantView,
    button: 'Delete',
    dialog: { says: '0 messages in 0 queues', typed: 'NAME', reads: true },
    state: maxQueues,
    before: 20,
    after: undefined,
    needsRole: true,
  },
  'retry a job': {
    arrange: jobs('failed'),
    button: '^Retry$',
    state: phases,
    before: { failed: 3 },
    after: { failed: 2, queued: 1 },
  },
  'run a job now': {
    arrange: jobs('delayed'),
    button: 'Run now',
    state: phases,
    before: { delayed: 3 },
    after: { delayed: 2, queued: 1 },
  },
  'cancel a job': {
    arrange: jobs('queued'),
    button: 'Cancel job',
    dialog: { says: 'This job of NAME will be cancelled' },
    state: phases,
    before: { queued: 3 },
    after: { queued: 2, cancelled: 1 },
  },
  'retry all failed': {
    arrange: jobs('failed'),
    button: 'Retry all failed',
    dialog: { says: '2 jobs will run again' },
    state: phases,
    before: { failed: 3 },
    after: { failed: 1, queued: 2 },
  },
  'run all now': {
    arrange: jobs('delayed'),
    button: 'Run all now',
    dialog: { says: '2 jobs will stop waiting' },
    state: phases,
    before: { delayed: 3 },
    after: { delayed: 1, queued: 2 },
  },
  'cancel all': {
    arrange: jobs('queued'),
    button: 'Cancel all',
    dialog: { says: '2 jobs will be cancelled' },
    state: phases,
    before: { queued: 3 },
    after: { queued: 1, cancelled: 2 },
  },
  'correct the arguments of a job': {
    async arrange(scene) {
      await jobs('failed')(scene);
      // Only a job without an account is corrected without a worker.
      const { id } = await scene.app.queue(scene.name).declare({ name: 'plain' }).enqueue({});
      await scene.client.ack(await scene.client.queue(scene.name).pop(), 'dlq', { error: 'no' });
      return `#/jobs/${id}`;
    },
    button: 'Correct the arguments',
    dialog: { fill: (dialog) => dialog.getByLabel('Arguments').fill('{"to": 8}'), says: 'This one is cancelled' },
    state: async ({ app, name }) => (await app.queue(name).jobs().page()).jobs.map(({ phase, args }) => [phase, args]),
    before: Array(4).fill(['failed', {}]),
    after: [['queued', { to: 8 }], ['cancelled', {}], ...Array(3).fill(['failed', {}])],
  },
  'send an event': {
    arrange: waitingJob,
    button: 'Send approval',
    dialog: { says: 'continues with the value' },
    state: phases,
    before: { waiting: 1 },
    after: { queued: 1 },
  },
  // These try every queue, so a token that cannot see all reports a partial result.
  'pause a customer': {
    arrange: jobs('queued'),
    button: 'Pause customer',
    dialog: { says: 'No job of this customer starts' },
    state: isCustomerPaused,
    before: false,
    after: true,
    needsRole: true,
  },
  'resume a customer': {
    arrange: and(jobs('queued'), ({ client, name }) => client.queue(name).account(name).pause()),
    button: 'Resume customer',
    state: isCustomerPaused,
    before: true,
    after: false,
    needsRole: true,
  },
  'erase a customer': {
    arrange: jobs('queued'),
    button: 'Erase customer',
    dialog: { says: 'deletes 2 jobs', typed: 'NAME', reads: true },
    state: phases,
    before: { queued: 3 },
    after: { queued: 1 },
    needsRole: true,
  },
};
