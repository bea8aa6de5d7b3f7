/** Headers of requests that brokers of a cluster send to each other, and of their answers. */

/** Marks a request that a broker passes on for a client: it is never passed on again. */
export const forwardedName = 'x-queen-forwarded';
export const tokenName = 'lanemq-cluster-token';
/** Address of the client, for the audit log and the list of consumers. */
export const clientName = 'lanemq-client-address';
/** The placement epoch; missing = 0. */
export const epochName = 'lanemq-epoch';
/** The shard that must serve or refuse the request. Without it, the owner of shard 0 routes the request. */
export const shardName = 'lanemq-shard';
/** The ephemeral queue of a request that its owner must serve or refuse, as URI-encoded JSON. Within the owner, the number of the part. */
export const queueName = 'lanemq-ephemeral-queue';
/** Marks a request about ephemeral queues that the shard's leader must serve or refuse. */
export const forLeaderName = 'lanemq-for-leader';
/** Marks an answer that is meant for the broker and not for the client: nothing was done. Its value says why. */
export const refusalName = 'lanemq-refusal';

/** Why a broker does not take a request of another one: it does not decide, or does not know the other's token. */
export type BrokerRefusal = 'moved' | 'stranger';

/** What only brokers of the cluster may ask for. */
export const internalPrefix = '/internal/';
/** Path of what a broker answers about one shard. */
export function internalPath(shard: number, what: 'nodes' | 'folder' | 'call'): string {
  return shard === 0 && what !== 'call' ? `${internalPrefix}${what}` : `${internalPrefix}shards/${shard}/${what}`;
}

const internalPattern = /^\/internal\/(?:shards\/(\d{1,3})\/)?(\w+)$/;

/** The shard and what is asked about it; null = it is no such path. */
export function readInternalPath(path: string): { readonly shard: number; readonly what: string } | null {
  const [, shard = '0', what = ''] = internalPattern.exec(path) ?? [];
  return what === '' ? null : { shard: Number(shard), what };
}

/** Heartbeats, and calls about ephemeral queues. */
export const membersPath = `${internalPrefix}members`;

/** Opens a connection for frames, see link-frames.ts. */
export const linkPath = `${internalPrefix}link`;
export const linkProtocol = 'lanemq-frames-1';

/** Headers of an answer that belong to the connection between the brokers, in lower case. */
const ownNames: ReadonlySet<string> = new Set(['connection', 'keep-alive', 'transfer-encoding', 'date']);

/** Headers by which a broker shows another one who it is, and for whom it asks. */
export function forwardHeaders(token: string, client: string): string[] {
  return [forwardedName, '1', tokenName, token, clientName, client];
}

/** Headers of the request that opens a connection for frames. */
export function linkHeaders(token: string): Readonly<Record<string, string>> {
  return { Connection: 'Upgrade', Upgrade: linkProtocol, [tokenName]: token };
}

export function shardHeaders(shard: number, epoch: number): string[] {
  return epoch === 0 ? [shardName, String(shard)] : [shardName, String(shard), epochName, String(epoch)];
}

/** Why another broker has refused a request; null = its answer is for the client. */
export function refusalOf(headers: readonly string[]): BrokerRefusal | null {
  for (let i = 0; i < headers.length; i += 2) if (headers[i] === refusalName) return headers[i + 1] as BrokerRefusal;
  return null;
}

/** The headers of another broker's answer that belong to the client. */
export function answerHeaders(rawHeaders: readonly string[]): string[] {
  const passed: string[] = [];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (!ownNames.has(rawHeaders[i].toLowerCase())) passed.push(rawHeaders[i], rawHeaders[i + 1]);
  }
  return passed;
}
