/** Faults that leave a majority of three brokers connected. `a` is the victim, and may be the leader. */
import type { SimulatedBroker } from './simulated-broker.ts';
import type { SimulatedNetwork } from './simulated-network.ts';

export interface Scene {
  readonly network: SimulatedNetwork;
  readonly a: SimulatedBroker;
  readonly others: readonly SimulatedBroker[];
  readonly clients: readonly string[];
  readonly durationMs: number;
}

function cutBoth({ network, a }: Scene, names: readonly string[]): void {
  for (const name of names) {
    network.cut(a.name, name);
    network.cut(name, a.name);
  }
}

const peersOf = ({ others }: Scene): string[] => others.map(({ name }) => name);

function cutLog({ a }: Scene, isCutOut: boolean, isCutIn: boolean): void {
  Object.assign(a.process.connection, { isCutOut, isCutIn });
}

export const faults = {
  none: () => undefined,
  kill: ({ network, a }) => {
    a.process.die();
    network.died(a);
  },
  freeze: ({ a, durationMs }) => a.process.freeze(durationMs),
  isolation: (scene) => {
    cutBoth(scene, peersOf(scene));
    cutLog(scene, true, true);
  },
  'isolation from clients too': (scene) => {
    cutBoth(scene, [...peersOf(scene), ...scene.clients]);
    cutLog(scene, true, true);
  },
  'no peers': (scene) => cutBoth(scene, peersOf(scene)),
  'no log': (scene) => cutLog(scene, true, true),
  'no clients': (scene) => cutBoth(scene, scene.clients),
  'no responses to clients': ({ network, a, clients }) => {
    for (const client of clients) network.cut(a.name, client);
  },
  'sends nothing': (scene) => {
    for (const peer of peersOf(scene)) scene.network.cut(scene.a.name, peer);
    cutLog(scene, true, false);
  },
  'receives nothing': (scene) => {
    for (const peer of peersOf(scene)) scene.network.cut(peer, scene.a.name);
    cutLog(scene, false, true);
  },
  bridge: (scene) => cutBoth(scene, peersOf(scene).slice(0, 1)),
} satisfies Record<string, (scene: Scene) => void>;

export type FaultName = keyof typeof faults;
