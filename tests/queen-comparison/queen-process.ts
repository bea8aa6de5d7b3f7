/** A single Queen MQ node on loopback, with a temporary data folder. It inherits no settings from the environment. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { BrokerClient } from '../support/broker-client.ts';
import { passed, until } from '../support/clock.ts';
import type { Broker } from './session.ts';

export async function startQueen(program: string): Promise<Broker & AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await mkdtempDisposable(join(tmpdir(), 'queen-')));
  const [port] = await freePorts(1);
  const child = spawn(program, {
    cwd: folder.path,
    stdio: ['ignore', 'ignore', 'inherit'],
    env: {
      PORT: String(port),
      QUEEN_BIND_ADDR: '127.0.0.1',
      QUEEN_RAFT_DIR: folder.path,
      // The scenarios write keys faster than the default rate allows.
      QUEEN_KV_WRITE_RATE: '100000',
      QUEEN_KV_READ_RATE: '100000',
    },
  });
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const client = new BrokerClient();
  stack.defer(async () => {
    client.close();
    child.kill('SIGKILL');
    await closed;
  });
  client.connectTo(port);
  await until(async () => {
    assert.equal(child.exitCode, null, `${program} ended at its start`);
    return (await client.request('GET', '/health').catch(() => undefined))?.status === 200;
  }, 'Queen MQ is healthy');
  const resources = stack.move();
  return {
    client,
    wait: passed,
    waitFor: (response) => response,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
