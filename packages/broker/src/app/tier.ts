/** Opens the bucket of tiered storage. The S3 client is loaded only when there is one. */
import { type BrokerConfig, parseTierUrl } from '../platform/config/mod.ts';
import type { ListableStore } from '../platform/ports/mod.ts';
import type { TierParts } from '../storage/folder/folder-tier.ts';
import type { Say } from '../storage/folder/snapshots.ts';

async function openBucket(url: string, log: Say, kmsKey = ''): Promise<ListableStore> {
  const parsed = parseTierUrl(url);
  if (!parsed.ok) throw Object.assign(new Error(`--tier-url ${parsed.message}`), { code: 'ETIERURL' });
  const { openS3Store } = await import('../platform/system/s3/s3-store.ts');
  return openS3Store({ url, credentialsFile: null, environment: process.env, kmsKey, log });
}

/** For one shard. */
export async function tierOf(config: BrokerConfig, log: Say): Promise<TierParts | undefined> {
  if (config.tierUrl === '') return undefined;
  return {
    objects: await openBucket(config.tierUrl, log, config.tierKmsKey),
    localBytes: Math.floor(config.tierLocalBytes / config.shards),
    keepUs: config.tierKeepMs * 1000,
    takeOverBeforeUs: config.tierTakeOver === '' ? 0 : Date.parse(config.tierTakeOver) * 1000,
  };
}

/** Runs an offline command with the bucket, if it names one. */
export async function withBucket<Url extends string | undefined, Result>(
  url: Url,
  work: (objects: ListableStore | Extract<Url, undefined>) => Promise<Result>,
): Promise<Result> {
  if (url === undefined) return work(url as Extract<Url, undefined>);
  const objects = await openBucket(url, (_, text) => process.stderr.write(`warning: ${text}\n`));
  return work(objects).finally(() => objects.close());
}
