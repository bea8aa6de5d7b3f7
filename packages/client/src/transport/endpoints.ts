/**
 * Chooses among several addresses of a broker: by a consistent hash of the request's subject, in turn, or always the
 * same one. With the first of these, a request for a shard goes to the address that leads it. An address that failed comes
 * last until it answers `/health` again.
 */
import { shardHints } from '@lanemq/protocol';

const leadsName = shardHints.leads.toLowerCase();
const relayedName = shardHints.relayed.toLowerCase();
const relayedKeysMax = 16_384;

/** How an address is chosen. */
export type LoadBalancingStrategy = 'affinity' | 'round-robin' | 'session';

export interface Endpoint {
  /** Without a slash at its end. */
  readonly url: string;
  isDown: boolean;
  /** Down, with open connections: a request to it would hang until it is abandoned. */
  isFrozen: boolean;
  /** When an address that is down is probed next, in milliseconds of `performance.now()`. */
  probeAtMs: number;
  /** True when the instance at this address was determined (address-check.ts). */
  isKnown: boolean;
  /** The shards that it said it leads, as it listed them; null = it has not said. */
  leads: string | null;
}

export interface EndpointSettings {
  readonly strategy: LoadBalancingStrategy;
  readonly hashRing: number;
  readonly healthRetryAfterMillis: number;
  /** Resolves with whether the address is healthy; does not reject. */
  readonly probe: (url: string) => Promise<boolean>;
}

export class Endpoints {
  readonly #all: readonly Endpoint[];
  readonly #ring: readonly { readonly hash: number; readonly endpoint: Endpoint }[];
  readonly #settings: EndpointSettings;
  #turn = 0;
  /** By shard. */
  readonly #leaders = new Map<number, Endpoint>();
  #hasHints = false;
  /** By key, the last address that passed its request on to another member. */
  readonly #relayedBy = new Map<string, Endpoint>();

  constructor(urls: readonly string[], settings: EndpointSettings) {
    this.#settings = settings;
    this.#all = urls.map((url) => ({ url, isDown: false, isFrozen: false, probeAtMs: 0, isKnown: false, leads: null }));
    const usesRing = settings.strategy === 'affinity' && urls.length > 1;
    this.#ring = usesRing ? ringOf(this.#all, settings.hashRing) : [];
    // Spreads clients of this strategy over all addresses.
    if (settings.strategy === 'session') this.#turn = Math.floor(Math.random() * urls.length);
  }

  get count(): number {
    return this.#all.length;
  }

  /** All addresses in the order of trying. Those that are down come last, frozen ones after the others. */
  order(key: string, shard?: number): readonly Endpoint[] {
    if (this.#all.length === 1) return this.#all;
    const preferred = this.#preferred(key, shard);
    const up = preferred.filter((endpoint) => !endpoint.isDown);
    if (up.length === preferred.length) return preferred;
    this.#probeDue();
    const down = preferred.filter((endpoint) => endpoint.isDown);
    return [...up, ...down.sort((a, b) => Number(a.isFrozen) - Number(b.isFrozen))];
  }

  get all(): readonly Endpoint[] {
    return this.#all;
  }

  /** Takes the headers of a response to a request for a shard. */
  heard(endpoint: Endpoint, headers: Pick<Headers, 'get'>): void {
    const leads = this.#all.length === 1 ? null : headers.get(leadsName);
    if (leads === null || leads === endpoint.leads) return;
    this.#hasHints = true;
    endpoint.leads = leads;
    for (const [shard, leader] of this.#leaders) if (leader === endpoint) this.#leaders.delete(shard);
    for (const shard of leads.split(',').map(Number).filter(Number.isInteger)) {
      const previous = this.#leaders.get(shard);
      // Its next response is parsed again, in case it is still the leader.
      if (previous !== undefined) previous.leads = null;
      this.#leaders.set(shard, endpoint);
    }
  }

  /** If the address does not own the ephemeral partition, the key's next request tries the one after it. */
  seekOwner(key: string, endpoint: Endpoint, headers: Pick<Headers, 'get'>): void {
    if (this.#ring.length === 0 || headers.get(relayedName) === null) return;
    if (this.#relayedBy.size >= relayedKeysMax) this.#relayedBy.clear();
    this.#relayedBy.set(key, endpoint);
  }

  markDown(endpoint: Endpoint): void {
    if (this.#all.length === 1) return;
    endpoint.isDown = true;
    endpoint.probeAtMs = performance.now() + this.#settings.healthRetryAfterMillis;
  }

  markFrozen(endpoint: Endpoint): void {
    this.markDown(endpoint);
    endpoint.isFrozen = true;
  }

  markUp(endpoint: Endpoint): void {
    endpoint.isDown = false;
    endpoint.isFrozen = false;
  }

  #preferred(key: string, shard: number | undefined): readonly Endpoint[] {
    const all = this.#all;
    const { strategy } = this.#settings;
    if (strategy === 'affinity' && (shard === undefined || !this.#hasHints)) return this.#fromRing(key);
    const leader = strategy === 'affinity' ? this.#leaders.get(shard as number) : undefined;
    // While the leader is not known, taking turns finds it.
    const isKnown = leader !== undefined && !leader.isDown;
    if (!isKnown && strategy !== 'session') this.#turn = (this.#turn + 1) % all.length;
    const first = isKnown ? all.indexOf(leader) : this.#turn;
    return [...all.slice(first), ...all.slice(0, first)];
  }

  /** All addresses, in the order of the ring from the key's place on. */
  #fromRing(key: string): readonly Endpoint[] {
    const ring = this.#ring;
    const hash = hashOf(key);
    let low = 0;
    let high = ring.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (ring[middle].hash < hash) low = middle + 1;
      else high = middle;
    }
    const found = new Set<Endpoint>();
    for (let i = 0; i < ring.length && found.size < this.#all.length; i++) {
      found.add(ring[(low + i) % ring.length].endpoint);
    }
    const order = [...found];
    const relay = this.#relayedBy.get(key);
    if (relay !== undefined) order.push(...order.splice(0, order.indexOf(relay) + 1));
    return order;
  }

  #probeDue(): void {
    const nowMs = performance.now();
    for (const endpoint of this.#all) {
      if (!endpoint.isDown || nowMs < endpoint.probeAtMs) continue;
      endpoint.probeAtMs = nowMs + this.#settings.healthRetryAfterMillis;
      void this.#settings.probe(endpoint.url).then((isHealthy) => {
        if (isHealthy) this.markUp(endpoint);
      });
    }
  }
}

function ringOf(endpoints: readonly Endpoint[], nodesPerEndpoint: number) {
  const nodes = endpoints.flatMap((endpoint) =>
    Array.from({ length: nodesPerEndpoint }, (_, node) => ({ hash: hashOf(`${endpoint.url}#vnode${node}`), endpoint })),
  );
  return nodes.sort((a, b) => a.hash - b.hash);
}

/** 32-bit FNV-1a over the UTF-16 units of a text, and mixed: else texts that differ only near their end lie close together on the ring. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) {
    hash ^= text.charCodeAt(i);
    hash = Math.imul(hash, 0x01000193);
  }
  // The last steps of MurmurHash3.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
