/** One Queen MQ server, or three replicas, on loopback and with default settings. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';
import { healthy } from './nats-servers.ts';

/** The processes of one system under load. */
export interface Servers {
  /** Of the leader. */
  readonly url: string;
  readonly pids: readonly number[];
  end(): Promise<void>;
}

const electionMs = 60_000;

export async function startQueen(program: string, folder: string, replicas: number): Promise<Servers> {
  const ports = await freePorts(2 * replicas);
  const [clientPorts, raftPorts] = [ports.slice(0, replicas), ports.slice(replicas)];
  const peers = clientPorts.map((port, i) => `${i + 1}=127.0.0.1:${raftPorts[i]}/127.0.0.1:${port}`).join(',');
  const children = clientPorts.map((port, i): ChildProcess => {
    const raft = {
      QUEEN_RAFT_REPLICATOR: 'openraft',
      QUEEN_RAFT_NODE_ID: String(i + 1),
      QUEEN_RAFT_PEERS: peers,
      QUEEN_RAFT_LISTEN: `127.0.0.1:${raftPorts[i]}`,
      QUEEN_RAFT_TOKEN: '5'.repeat(32),
    };
    const own = { PORT: String(port), QUEEN_BIND_ADDR: '127.0.0.1', QUEEN_RAFT_DIR: join(folder, `q${i + 1}`) };
    const child = spawn(program, [], { stdio: 'ignore', env: { ...own, ...(replicas > 1 && raft) } });
    killAtExit(child);
    return child;
  });
  const urls = clientPorts.map((port) => `http://127.0.0.1:${port}`);
  for (const url of urls) await healthy(`${url}/health`);
  return {
    url: replicas === 1 ? urls[0] : await leaderAmong(urls),
    pids: children.map(({ pid }) => pid as number),
    async end() {
      for (const child of children) {
        if (child.kill('SIGKILL')) await once(child, 'exit');
      }
    },
  };
}

async function leaderAmong(urls: readonly string[]): Promise<string> {
  for (const endMs = performance.now() + electionMs; performance.now() < endMs; await delay(100)) {
    const response = await fetch(`${urls[0]}/api/v1/raft/status`);
    const { leaderId } = (await response.json()) as { leaderId?: number | string | null };
    if (leaderId) return urls[Number(leaderId) - 1];
  }
  throw new Error(`Queen MQ has no leader after ${electionMs / 1000} s`);
}
