/**
 * Hosts in network namespaces, joined to this process's namespace by a bridge. This process must itself run in new
 * network and PID namespaces (see `isolated`), so no packet can leave, and everything ends with it.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, type SpawnOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { without } from '../../support/programs.ts';

/** These run a NATS server and a broker. */
export const hostNames = ['a', 'b', 'c'] as const;
/** The further ones only run a broker, and only in some scenarios. */
export const allHostNames = [...hostNames, 'd', 'e'] as const;
export type HostName = (typeof allHostNames)[number];
export type Party = HostName | 'client';

export const ports = { broker: 6632, nats: 4222, natsRoutes: 6222, natsMonitor: 8222 } as const;

/** Drops packets where they arrive, so the sender gets no error. */
export interface Drop {
  readonly from: Party;
  readonly to: Party;
  /** An nftables expression. Default: all packets. */
  readonly match?: string;
}

/** Prefix of a command that runs in namespaces of its own. */
export const isolated = ['unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'] as const;

/** Reason to skip tests that need namespaces; false if they can run. */
export function withoutNamespaces(): string | false {
  const check = 'ip link add br0 type bridge && nft add table inet faults';
  const { status } = spawnSync(isolated[0], [...isolated.slice(1), 'sh', '-c', check]);
  return without('ip') || without('nft') || (status !== 0 && 'cannot create network namespaces: this needs root');
}

const numberOf = (party: Party): number => ['client', ...allHostNames].indexOf(party) + 1;

export const addressOf = (party: Party): string => `10.0.0.${numberOf(party)}`;
/** A second address, which no fault affects. */
export const observerAddressOf = (party: Party): string => `10.0.1.${numberOf(party)}`;

/** The new mount namespace has copies of the volumes of other tests, which would keep them busy after their unmount. */
function releaseTestVolumes(): void {
  for (const line of readFileSync('/proc/self/mounts', 'utf8').split('\n')) {
    const [, target = ''] = line.split(' ');
    if (target.startsWith(join(tmpdir(), 'lanemq-'))) spawnSync('umount', ['--lazy', target]);
  }
}

export class Network {
  /** A process in each namespace. */
  readonly #pids = new Map<Party, number>([['client', process.pid]]);

  static async create(hosts: readonly HostName[]): Promise<Network> {
    assert.deepEqual([process.pid, networkInterfaces()], [1, {}], 'this process must run in new namespaces');
    releaseTestVolumes();
    const network = new Network();
    await network.#run('client', ['ip', 'link', 'add', 'eth0', 'type', 'bridge']);
    await network.#configure('client');
    for (const host of hosts) {
      const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec sleep infinity']);
      await once(holder.stdout, 'data');
      network.#pids.set(host, holder.pid as number);
      const link = `link add to-${host} type veth peer name eth0 netns ${holder.pid}\nlink set to-${host} master eth0 up`;
      await network.#run('client', ['ip', '-batch', '-'], link);
      await network.#configure(host);
    }
    return network;
  }

  #configure(party: Party): Promise<void> {
    const addresses = [addressOf(party), observerAddressOf(party)].map((each) => `address add ${each}/24 dev eth0`);
    return this.#run(party, ['ip', '-batch', '-'], [...addresses, 'link set lo up', 'link set eth0 up'].join('\n'));
  }

  #enter(party: Party, command: readonly string[]): string[] {
    return ['--target', String(this.#pids.get(party)), '--net', ...command];
  }

  async #run(party: Party, command: readonly string[], input?: string): Promise<void> {
    const running = promisify(execFile)('nsenter', this.#enter(party, command));
    if (input !== undefined) running.child.stdin?.end(`${input}\n`);
    await running;
  }

  spawn(host: HostName, command: readonly string[], options: SpawnOptions): ChildProcess {
    return spawn('nsenter', this.#enter(host, command), options);
  }

  /** Replaces the current faults. */
  async drop(drops: readonly Drop[]): Promise<void> {
    const apply = (party: Party): Promise<void> => {
      const rules = drops
        .filter(({ to }) => to === party)
        .map(({ from, match = '' }) => `ip saddr ${addressOf(from)} ${match} drop;`);
      const table = `table inet faults { chain input { type filter hook input priority 0; ${rules.join(' ')} }; }`;
      return this.#run(party, ['nft', '-f', '-'], `flush ruleset\n${table}`);
    };
    await Promise.all([...this.#pids.keys()].map(apply));
  }
}
