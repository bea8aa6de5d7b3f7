/** Is everything all right, and what may I do here? */

import { type GroupRow, LaneError, type QueueRow } from '@lanemq/client';
import { JobAdmin, mapInTurns, pauseText, readJobAlerts, taskQueuesOf } from '@lanemq/client/operator';
import {
  type ClusterMembers,
  defaultGroupName,
  type Health,
  limits,
  type TenantRow,
  type TierStatus,
  type WhoAmI,
} from '@lanemq/protocol';
import { redactCredentials, sizeText } from '../../platform/config/mod.ts';
import { type Call, callCommand } from '../call.ts';
import { count, cut, groupText, lengthText, shortName } from '../printer.ts';
import { escapeWord } from '../shell-words.ts';
import { exitCode } from '../terminal.ts';
import { withReaders } from './queues.ts';
import { reachedQuotas } from './tenants.ts';

/** Something that somebody should look at, with the command that shows more. */
interface Concern {
  readonly concern: string;
  readonly command: string;
}

export function ofGroup({
  name,
  queueName,
  members,
  totalLag,
  lagIsHeld,
  maxTimeLag,
  failing,
  paused,
  pausedAt,
}: GroupRow): Concern[] {
  const command = `lanemq lanes ${escapeWord(queueName)}${name === defaultGroupName ? '' : ` --group ${escapeWord(name)}`}`;
  const place = `${groupText(name) === name ? 'group' : 'the'} ${groupText(name)} on ${queueName}`;
  if (paused) return [{ concern: `${place} is paused since ${pausedAt}`, command }];
  const failures = failing === null ? [] : [{ concern: failing.text, command }];
  if (totalLag === 0 || members > 0 || lagIsHeld) return failures;
  const lag = `${count(totalLag, 'message')}, the oldest ${lengthText(maxTimeLag)} old`;
  return [...failures, { concern: `no active consumers in ${place}: ${lag}`, command }];
}

/** For a detail that comes without a code. The one about tiered storage only refers to this command's own alerts. */
function isAlert(detail: string): boolean {
  return detail !== '' && !detail.includes('lanemq status');
}

/** Whatever the shards that take writes report about themselves, such as a full disk, corrupt data or memory pressure. */
function ofHealth({ concerns = [] }: Health, queues: readonly QueueRow[]): Concern[] {
  // Failing shards and tiered storage have alerts of their own.
  return concerns
    .filter(({ code }) => code !== 'tier_failing')
    .map(({ code, detail }) => ({
      concern: code === 'partition_memory' ? withLargestQueue(detail, queues) : detail,
      command: 'lanemq status --output json',
    }));
}

/** The broker's detail is public, so it names no queue. */
function withLargestQueue(concern: string, queues: readonly QueueRow[]): string {
  if (queues.length === 0) return concern;
  const { name, partitions } = queues.reduce((most, queue) => (queue.partitions > most.partitions ? queue : most));
  return `${concern}; queue ${name} has ${count(partitions, 'partition')}`;
}

/** @param failedJobs the dead letters that have alerts of their own */
function ofQueue({ name, paused, pausedAt, messages }: QueueRow, failedJobs = 0): Concern[] {
  const concerns: Concern[] = [];
  if (paused === true) {
    concerns.push({
      concern: `queue ${name} is paused since ${pausedAt}`,
      command: `lanemq resume ${escapeWord(name)}`,
    });
  }
  if (messages.deadLetter > failedJobs) {
    const concern = `${count(messages.deadLetter, 'dead letter')} in ${name}`;
    concerns.push({ concern, command: `lanemq dead ${escapeWord(name)} --causes` });
  }
  return concerns;
}

/** The alerts of task queues, and the number of failed jobs in each queue that they cover. */
async function ofTasks(
  admin: JobAdmin,
  rows: readonly QueueRow[],
  groups: readonly GroupRow[],
): Promise<{ readonly concerns: Concern[]; readonly failedJobs: ReadonlyMap<string, number> }> {
  try {
    const workers = await admin.workers();
    const queues = taskQueuesOf(rows);
    const alerts = (await readJobAlerts(admin, { ...workers, queues }, groups)).map(({ filter, text }) => {
      const flags = Object.entries(filter).flatMap(([name, value]) => (value ? `--${name} ${escapeWord(value)}` : []));
      return {
        concern: `${filter.task ? `${shortName(filter.task)} in ` : ''}${shortName(filter.queue)}: ${text}`,
        command: `lanemq jobs ${flags.join(' ')}`,
      };
    });
    const pauses = (await admin.pausedCustomers(queues)).map((pause) => ({
      // A table would cut the sentence off within a long name.
      concern: pauseText({ ...pause, customer: shortName(pause.customer) }),
      command:
        pause.customer === null
          ? `lanemq account ${escapeWord(pause.queues[0])} _`
          : `lanemq jobs --account ${escapeWord(pause.customer)}`,
    }));
    const failed = await mapInTurns(
      queues,
      async (queue) => [queue, (await admin.counts({ queues: [queue] })).failed ?? 0] as const,
    );
    return { concerns: [...pauses, ...alerts], failedJobs: new Map(failed) };
  } catch (error) {
    if (!(error instanceof LaneError)) throw error;
    const concern = { concern: `jobs could not be checked: ${error.message}`, command: 'lanemq jobs' };
    return { concerns: [concern], failedJobs: new Map() };
  }
}

/** Queues of queue/v1 have no groups, so their lag is the only sign of a missing consumer. */
async function ofSortedQueues(admin: Call['client']['admin']): Promise<Concern[]> {
  try {
    const lists = await mapInTurns(await admin.listDatabasesV1(), ({ database }) => admin.listQueuesV1(database));
    return lists
      .flatMap(({ queues }) => queues)
      .filter(({ active, lagMs }) => active && lagMs > limits.stuckAfterSeconds * 1000)
      .map(({ namespace, queue, depth, lagMs }) => ({
        concern: `queue/v1 ${namespace}/${queue} lags by ${lengthText(lagMs / 1000)}, and has ${count(depth, 'message')}`,
        command: `GET /queue/v1/namespaces/${namespace}/queues/${queue}/depth`,
      }));
  } catch (error) {
    if (!(error instanceof LaneError)) throw error;
    return [{ concern: `queue/v1 could not be checked: ${error.message}`, command: 'GET /graph/v3/databases' }];
  }
}

function ofTenant(row: TenantRow): Concern[] {
  const { tenant, use } = row;
  const concerns = reachedQuotas(row).map((name) => ({
    concern: `tenant ${tenant} has reached its quota ${name}`,
    command: `lanemq quota ${escapeWord(tenant)}`,
  }));
  if (use.deadLetters > 0) {
    concerns.push({
      concern: `${count(use.deadLetters, 'dead letter')} in tenant ${tenant}`,
      command: 'lanemq tenants',
    });
  }
  return concerns;
}

/** One alert per member, however many shards report it. A removed member is expected to stop. */
export function memberConcerns({ clusterId, members, shards = [], placement }: ClusterMembers): Concern[] {
  if (clusterId === null) return [];
  // A silent member is no concern while another with its name is up: a duplicate that was stopped stays listed for an hour.
  const rows = [members, ...shards.map((shard) => shard.members)].flatMap((list) =>
    list.filter((row) => row.reachable || !list.some(({ nodeId, reachable }) => reachable && nodeId === row.nodeId)),
  );
  const problems = new Map<string, string>();
  for (const { nodeId, reachable, error, local, detail = '' } of rows) {
    if (!reachable) problems.set(nodeId, 'is unreachable');
    else if (error !== null) problems.set(nodeId, `has a problem: ${error}`);
    else if (!local && isAlert(detail)) problems.set(nodeId, `reports ${detail}`);
  }
  for (const { nodeId, mayLead } of members) if (!mayLead) problems.delete(nodeId);
  const live = members.filter(({ reachable }) => reachable).map(({ nodeId }) => nodeId);
  for (const [i, node] of live.entries())
    if (live.indexOf(node) < i) problems.set(node, 'runs twice: give each broker its own --node');
  // The member may have been down for so long that it is not listed any more.
  for (const { shard, to } of placement?.moves ?? []) {
    for (const node of to) if (!problems.has(node)) problems.set(node, `has no complete copy of shard ${shard}`);
  }
  return [...problems].map(([node, problem]) => ({
    concern: `cluster member ${node} ${problem}`,
    command: 'lanemq cluster status',
  }));
}

function tierText(tier: TierStatus): string {
  const local = `${sizeText(tier.localBytes)} of ${sizeText(tier.budgetBytes)} local`;
  const remote = `${sizeText(tier.remoteBytes)} in ${count(tier.objects, 'object')}`;
  const lag =
    tier.uploadLagBytes === 0 ? 'none' : `${sizeText(tier.uploadLagBytes)} for ${lengthText(tier.uploadLagSeconds)}`;
  return `tiered storage: ${local}, ${remote}; upload lag: ${lag}; ${count(tier.errors, 'failed request')}`;
}

/** Alerts of named tenants. Only an admin of the default tenant may list them, and a refusal would be audited. */
async function ofTenants(admin: Call['client']['admin']): Promise<Concern[]> {
  const concerns: Concern[] = [];
  try {
    const { roles, tenant } = await admin.whoAmI();
    if (tenant !== null || !roles.includes('admin')) return [];
    let after: string | undefined;
    do {
      const { tenants, nextAfter } = await admin.listTenants({ after, limit: 1000 });
      concerns.push(...tenants.filter(({ createdAt }) => createdAt !== null).flatMap(ofTenant));
      after = nextAfter ?? undefined;
    } while (after !== undefined);
  } catch (error) {
    if (!(error instanceof LaneError)) throw error;
    // A gateway can select a tenant that the token does not name.
    if (error.status === 403) return [];
    concerns.push({ concern: `tenants could not be checked: ${error.message}`, command: 'lanemq tenants' });
  }
  return concerns;
}

const queuesChecked = 1000;

export const status = callCommand({
  name: 'status',
  topic: 'tasks',
  summary: 'Show broker health and alerts.',
  details:
    'Checks limits, cluster members, the lag of queue/v1, the newest 1,000 queues with their jobs and paused customers and, for an admin of the default tenant, the dead letters and quotas of all ' +
    'tenants. Exits with 1 if the broker rejects writes, or 3 if it is unreachable.',
  flags: [{ flag: '--check', meaning: 'For a monitor: also exit with 1 if there is an alert.' }],
  run: async ({ client: { admin }, given, target, printer }) => {
    // A scoped token sees its queues, and nothing of the cluster.
    const isScoped = (await admin.whoAmI().catch(() => null))?.grants !== undefined;
    const [health, overview, { queues }, groups, tenantConcerns, sortedConcerns, cluster] = await Promise.all([
      admin.health(),
      admin.getOverview(),
      admin.listQueues({ limit: queuesChecked }),
      admin.listConsumerGroups(),
      isScoped ? [] : ofTenants(admin),
      isScoped ? [] : ofSortedQueues(admin),
      isScoped ? null : admin.getClusterMembers(),
    ]);
    const shardConcerns = (health.failingShards ?? []).map(({ shard, detail }) => ({
      concern: `shard ${shard} rejects writes: ${detail}`,
      command: 'lanemq status --output json',
    }));
    const { concerns: taskConcerns, failedJobs } = await ofTasks(new JobAdmin(admin), queues, groups);
    const tier = cluster?.tier;
    const tierConcerns = (tier?.alerts ?? []).map((concern) => ({ concern, command: 'lanemq status --output json' }));
    const concerns = [
      ...ofHealth(health, queues),
      ...shardConcerns,
      ...tierConcerns,
      ...(cluster === null ? [] : memberConcerns(cluster)),
      ...taskConcerns,
      ...queues.flatMap((queue) => ofQueue(queue, failedJobs.get(queue.name))),
      ...groups
        .filter(({ name, queueName, paused }) => paused || name !== defaultGroupName || !failedJobs.has(queueName))
        .flatMap(ofGroup),
      ...sortedConcerns,
      ...tenantConcerns,
    ];
    const behind = withReaders(queues, groups).reduce((sum, row) => sum + (row.behind ?? 0), 0);
    const state = `lanemq ${health.lanemq} at ${redactCredentials(target.url)} is ${health.status}`;
    const figures = `${count(overview.queues, 'queue')}, ${count(overview.partitions, 'lane')}, ${count(behind, 'message')} pending`;
    const scope = overview.queues > queuesChecked ? ` (checked the newest ${count(queuesChecked, 'queue')})` : '';
    const needs = (concerns.length === 0 ? 'no alerts' : count(concerns.length, 'alert')) + scope;
    // Each lane fails with one message; the overview of the broker does not count them.
    const failed = groups.reduce((sum, { failing }) => sum + (failing?.lanes ?? 0), 0);
    const messages = { ...overview.messages, failed };
    printer.result(
      { url: redactCredentials(target.url), ...health, ...overview, messages, ...(tier && { tier }), concerns },
      `${state}: ${figures}; ${needs}`,
    );
    if (printer.isForPeople) {
      if (tier !== undefined) printer.say(tierText(tier));
      // A table cell would cut off the cause.
      for (const { concern } of tierConcerns) printer.say(`  ${concern}`);
      printer.rows(
        concerns.filter((each) => !tierConcerns.includes(each)),
        { ALERT: (row) => cut(row.concern, 100), DETAILS: (row) => row.command },
        // A command that is cut off cannot be run.
        Number.POSITIVE_INFINITY,
      );
    }
    const hasFailedCheck = given.has('--check') && concerns.length > 0;
    return health.status === 'healthy' && !hasFailedCheck ? exitCode.done : exitCode.failed;
  },
});

function identityText({
  version,
  authentication,
  subject,
  tenant,
  roles,
  grants,
  partition,
  expiresAt,
}: WhoAmI): string {
  if (!authentication) return `lanemq ${version} has authentication off: all clients have full access`;
  const names = ((grants ?? roles).join(', ') || 'no role') + (partition ? ` on the partitions ${partition}` : '');
  const end = expiresAt === null ? 'no expiry' : `valid until ${expiresAt}`;
  return `${subject ?? 'a token without a name'}: ${names}${tenant === null ? '' : ` in the tenant ${tenant}`}, ${end}`;
}

export const whoAmI = callCommand({
  name: 'whoami',
  topic: 'broker',
  summary: 'Show the identity and the roles or grants of the current token.',
  details: 'Uses LANEMQ_TOKEN, or else the profile. Exits with 4 if the broker rejects the token.',
  run: async ({ client, printer }) => {
    const identity = await client.admin.whoAmI();
    printer.result(identity, identityText(identity));
  },
});
