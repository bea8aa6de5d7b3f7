/** All cases by name. The `id` of a case is an alias. */

import { backlog } from './cases/backlog.ts';
import { baseline, scopedTokens } from './cases/baseline.ts';
import type { BenchCase } from './cases/case.ts';
import { cluster } from './cases/cluster.ts';
import { coldReplay } from './cases/cold-replay.ts';
import { deliver } from './cases/deliver.ts';
import { edgeQueue } from './cases/edge-queue.ts';
import { embeddedStart } from './cases/embedded-start.ts';
import { entities } from './cases/entities.ts';
import { ephemeralMembers } from './cases/ephemeral-members.ts';
import { ephemeralPushes } from './cases/ephemeral-pushes.ts';
import { expiringBacklog } from './cases/expiring-backlog.ts';
import { failover } from './cases/failover.ts';
import { fairness } from './cases/fairness.ts';
import { feed } from './cases/feed.ts';
import { filteredGroups } from './cases/filtered-groups.ts';
import { fleet } from './cases/fleet.ts';
import { growth } from './cases/growth.ts';
import { headline } from './cases/headline.ts';
import { history } from './cases/history.ts';
import { idle } from './cases/idle.ts';
import { isolation } from './cases/isolation.ts';
import { jobLogs } from './cases/job-logs.ts';
import { jobOptions } from './cases/job-options.ts';
import { jobRecords } from './cases/job-records.ts';
import { libraries } from './cases/libraries.ts';
import { longOperations } from './cases/long-operations.ts';
import { manyPartitions } from './cases/many-partitions.ts';
import { outbox } from './cases/outbox.ts';
import { pendingTimers } from './cases/pending-timers.ts';
import { placement } from './cases/placement.ts';
import { python, pythonEnqueue } from './cases/python.ts';
import { queen } from './cases/queen.ts';
import { rememberedIds } from './cases/remembered-ids.ts';
import { replicatedBytes } from './cases/replicated-bytes.ts';
import { scaling } from './cases/scaling.ts';
import { application, distance, sdkComparison, sdkOnCluster, tasks } from './cases/sdk-comparison.ts';
import { singlePushes } from './cases/single-pushes.ts';
import { soak } from './cases/soak.ts';
import { steps } from './cases/steps.ts';
import { streams } from './cases/streams.ts';
import { sustained } from './cases/sustained.ts';
import { syncedBatches, syncedScatter } from './cases/synced-streams.ts';
import { throughput } from './cases/throughput.ts';
import { tieredHistory } from './cases/tiered-history.ts';
import { transactions } from './cases/transactions.ts';
import { waitingPop } from './cases/waiting-pop.ts';

export const cases: readonly (BenchCase & { readonly name: string; readonly summary: string })[] = [
  { ...application, name: 'application', summary: 'tasks on ten queues, with accounts and results, beside BullMQ' },
  { ...entities, name: 'entities', summary: 'event-sourced commands, beside a PostgreSQL table and JetStream' },
  { ...feed, name: 'feed', summary: 'reading a history in order, beside a PostgreSQL table and Queen MQ' },
  { ...history, name: 'history', summary: 'importing and exporting 1,000,000 and 10,000,000 records' },
  { ...fleet, name: 'fleet', summary: '20 workers on 30 queues, idle and at a light load, beside BullMQ' },
  {
    ...growth,
    name: 'growth',
    summary: 'the CPU of every route, call and command at a usual size and at ten times that',
  },
  { ...sdkComparison, name: 'sdk', summary: "the README's calls beside BullMQ and GroupMQ" },
  { ...sdkOnCluster, name: 'sdk-cluster', summary: 'the same calls on one broker and on a cluster of three' },
  { ...tasks, name: 'tasks', summary: 'an empty TypeScript task beside a plain consumer and BullMQ' },
  { ...python, name: 'python', summary: 'the Python worker beside Celery, Dramatiq, Taskiq and Procrastinate' },
  { ...pythonEnqueue, name: 'python-enqueue', summary: 'one job at a time, beside Dramatiq, Celery and Taskiq' },
  { ...steps, name: 'steps', summary: "jobs with steps, children and output, beside DBOS and BullMQ's flows" },
  { ...singlePushes, name: 'single-push', summary: 'one message per push, 64 connections' },
  { ...waitingPop, name: 'long-poll', summary: 'latency from a push to a waiting consumer, 100 per second' },
  { ...isolation, name: 'isolation', summary: 'latency beside failing, throttled, flooding and deleted partitions' },
  {
    ...fairness,
    name: 'fairness',
    summary: 'shares, limits and costs of accounts; a flood, beside BullMQ and GroupMQ',
  },
  { ...soak, name: 'soak', summary: 'a partition per job for 30 minutes under a 512 MiB limit' },
  { ...manyPartitions, name: 'many-partitions', summary: '1,000,000 partitions: creation, memory, restart' },
  { ...rememberedIds, name: 'dedup-memory', summary: 'memory per deduplication key' },
  { ...backlog, name: 'backlog', summary: 'writing and draining 400,000 and 4,000,000 messages, beside BullMQ' },
  { ...tieredHistory, name: 'tier', summary: 'draining and fetching history from a slow bucket; joining a cluster' },
  { ...coldReplay, name: 'replay', summary: 'reading all messages from disk' },
  { ...expiringBacklog, name: 'retention', summary: 'freeing 2 GB of expired messages, and latency meanwhile' },
  {
    ...longOperations,
    name: 'long-operations',
    summary: 'seeks, lists and redrives of 1,000,000 rows, and latency meanwhile',
  },
  { ...edgeQueue, name: 'queue-v1', summary: 'enqueue, poll and commit in the Actionbase queue/v1 API' },
  { ...jobLogs, name: 'job-logs', summary: 'appends to logs, 1,000,000 suspended jobs, and wake-ups' },
  {
    ...jobRecords,
    name: 'job-records',
    summary: '100,000 results of 40 KB in 512 MiB; counts and lists among 1,000,000 jobs',
  },
  { ...jobOptions, name: 'job-options', summary: 'priorities, debouncing and 100,000 schedules, beside BullMQ' },
  { ...pendingTimers, name: 'timers', summary: '1,000,000 pending timers; 200,000 that fire at once' },
  { ...transactions, name: 'transactions', summary: 'ack, push and key write per transaction, 32 connections' },
  {
    ...filteredGroups,
    name: 'filters',
    summary: 'ten groups that each match a tenth, beside ten that read everything',
  },
  { ...outbox, name: 'outbox', summary: 'the PostgreSQL outbox, beside a plain insert and pg-boss' },
  { ...deliver, name: 'deliver', summary: 'lanemq deliver, beside a consumer that calls the same endpoint' },
  {
    ...ephemeralMembers,
    name: 'ephemeral-members',
    summary: 'One ephemeral queue with 60 partitions on three members',
  },
  { ...ephemeralPushes, name: 'ephemeral', summary: '5,000 pushes per second to an ephemeral queue, beside Redis' },
  { ...cluster, name: 'cluster', summary: 'one broker and a cluster of three, beside JetStream and Kafka' },
  { ...idle, name: 'idle', summary: 'CPU and disk writes of a cluster without clients, with 1 and 12 shards' },
  { ...replicatedBytes, name: 'replication', summary: 'pushes to a cluster: orders, words, random text and encrypted' },
  { ...queen, name: 'queen', summary: "beside Queen MQ, under that broker's own load generator" },
  { ...headline, name: 'headline', summary: "Queen MQ's published workload on three replicas, at a fixed rate" },
  { ...sustained, name: 'sustained', summary: 'the same at full speed, with 10,000,000 partitions and retention' },
  { ...distance, name: 'distance', summary: 'pushes to a cluster with a round trip of 2 ms between its servers' },
  { ...failover, name: 'failover', summary: 'how long writes stop when a broker or NATS server of a cluster fails' },
  { ...streams, name: 'streams', summary: 'a windowed count; 1,000,000 keys with an open window' },
  { ...syncedBatches, name: 'batched-vs-redis', summary: 'server CPU for batches, beside Redis Streams and Kafka' },
  { ...syncedScatter, name: 'scattered-vs-redis', summary: 'server CPU for scattered batches, beside Redis Streams' },
  { ...embeddedStart, name: 'embedded-start', summary: 'start-up time, disk use and package size of startBroker()' },
  { ...libraries, name: 'libraries', summary: 'our HTTP client, beside undici' },
  { ...baseline, name: 'baseline', summary: 'broker CPU beside the build in --baseline, with one shard and three' },
  { ...scopedTokens, name: 'grants', summary: 'broker CPU with a scoped token, beside a role' },
  { ...throughput, name: 'throughput', summary: 'CPU of a busy broker, cluster and SDK, beside --baseline' },
  { ...placement, name: 'placement', summary: 'disk, memory and CPU of each broker: three brokers and six, 12 shards' },
  { ...scaling, name: 'scaling', summary: 'CPU by thread for a spread queue: one broker and three, 1 to 12 shards' },
];
