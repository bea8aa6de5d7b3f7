/** The commands of the guides on clusters, as they are printed, on real brokers. `ssh` and `systemctl` are stood in for by the test. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { type BrokerProcess, brokerMain, repositoryRoot } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { operatorVariables } from '../support/tested-shards.ts';

const run = promisify(execFile);
const letters = ['a', 'b', 'c'];

describe('the guides on clusters', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let folder: string;
  let machines: Server;

  before(async () => {
    cluster = await BrokerCluster.start();
    folder = await mkdtemp(join(tmpdir(), 'lanemq-guides-'));
    machines = createServer((request, response) => {
      const [, letter, action] = (request.url ?? '').split('/');
      const broker = cluster.brokers[letters.indexOf(letter ?? '')] as BrokerProcess;
      const done = action === 'restart' ? broker.restart() : action === 'start' ? broker.launch() : broker.stop();
      done.then(
        () => response.end(),
        (error: Error) => response.writeHead(500).end(error.message),
      );
    });
    await new Promise<void>((resolve) => {
      machines.listen(0, '127.0.0.1', resolve);
    });
    const { port } = machines.address() as AddressInfo;
    const scripts = {
      lanemq: `exec "${process.execPath}" "${brokerMain}" "$@"`,
      // ssh NODE sudo systemctl ACTION lanemq
      ssh: `exec "${process.execPath}" -e "fetch('http://127.0.0.1:${port}/$1/$4').then(async (answer) => process.exit(answer.ok ? 0 : 1))"`,
    };
    for (const [name, script] of Object.entries(scripts))
      await writeFile(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  });
  after(async () => {
    machines.close();
    await cluster.dispose();
    await rm(folder, { recursive: true });
  });

  /** Runs the n-th block of commands of the guide. */
  async function runBlock(index: number): Promise<string> {
    const page = readFileSync(join(repositoryRoot, 'docs/operations/cluster-maintenance.md'), 'utf8');
    const blocks = [...page.matchAll(/^```sh\n([\s\S]*?)^```/gm)].map((match) => match[1] ?? '');
    let script = blocks[index] as string;
    for (const [i, letter] of letters.entries()) {
      script = script
        .replaceAll(`http://${letter}.example:6632`, `${cluster.brokers[i]?.url}`)
        .replaceAll(` ${letter} --url`, ` b${i + 1} --url`);
    }
    const urls = letters.map((letter, i) => `${letter}) echo ${cluster.brokers[i]?.url} ;;`).join(' ');
    script = script.replaceAll('http://$node.example:6632', '$(url)');
    const env = { ...process.env, ...operatorVariables, PATH: `${folder}:${process.env['PATH']}` };
    const { stdout } = await run('sh', ['-eu', '-c', `url() { case $node in ${urls} esac; }\n${script}`], { env });
    return stdout;
  }

  async function assertServes(): Promise<void> {
    for (const { client } of cluster.brokers)
      assert.equal((await client.pushAll('q', 'p', [`${Math.random()}`])).length, 1);
  }

  it('upgrade it, one broker after the other', async () => {
    const output = await runBlock(0);
    assert.ok(output.match(/"state":"leader"/g)?.length >= 3, output);
    await assertServes();
  });

  it('choose who decides', async () => {
    await cluster.ready();
    // A third broker takes over if the chosen one is slow, as it may be on a busy machine.
    const leader = await cluster.owner();
    await cluster.brokers.findLast((broker) => broker !== leader)?.stop();
    await runBlock(1);
    await cluster.mend();
    assert.equal(await cluster.owner(), cluster.brokers[0]);
    assert.match(await runBlock(1), /"from":"b1","to":"b1"/);
    assert.equal(await cluster.owner(), cluster.brokers[0]);
  });

  it('replace a machine whose disk is lost', async () => {
    const lost = cluster.brokers[2] as BrokerProcess;
    await lost.kill();
    await rm(lost.dataFolder, { recursive: true });
    assert.match(await runBlock(2), /"nodeId":"b3"/);
    await assertServes();
  });

  it('rebalance three members, which moves nothing', async () => {
    assert.equal((await runBlock(3)).match(/"moves":\[\]/g)?.length, 2);
  });

  it('switch a machine off', async () => {
    await runBlock(4);
    assert.notEqual(await cluster.owner(cluster.brokers.slice(0, 2)), cluster.brokers[2]);
    await cluster.brokers[2]?.launch();
  });

  it('restore all members from the backup of one', async () => {
    const [first] = cluster.brokers;
    const backup = join(folder, 'backup');
    await cluster.ready();
    await first.client.pushAll('restored', 'p', ['before']);
    const backedUp = await lanemq(['backup', '--data', first.dataFolder, '--to', backup]);
    assert.equal(backedUp.code, 0, backedUp.output);
    await first.client.pushAll('restored', 'p', ['after']);
    for (const broker of cluster.brokers) {
      await broker.stop();
      await rm(broker.dataFolder, { recursive: true });
    }
    const restored = await lanemq(['restore', '--from', backup, '--data', first.dataFolder]);
    assert.equal(restored.code, 0, restored.output);
    assert.match(restored.output, /For a cluster, .*cluster create --data/);

    await first.launch();
    const explains = async (): Promise<boolean> =>
      /a restored backup.*cluster create --data/.test(String((await first.client.request('GET', '/health')).bytes));
    await eventually(explains, 60_000, '/health says why the directory cannot join the old cluster');
    await first.stop();

    await cluster.nats.administer((api) => api.streams.delete('lanemq-0'));
    const servers = cluster.nats.addresses.join();
    await cluster.command('create', '--replicas', '1', '--cluster', servers, '--data', first.dataFolder);
    await cluster.mend();
    for (const [i, { client }] of cluster.brokers.entries()) {
      const messages = await client.pop('restored', { group: `g${i}`, mode: 'all', batch: 10 });
      assert.deepEqual(
        messages.map(({ data }) => data),
        ['before'],
      );
    }
  });

  it('name the whole command in an error', async () => {
    for (const action of ['status', 'hand-over', 'remove'])
      await assert.rejects(cluster.command(action, '--oops'), { stderr: new RegExp(`^lanemq cluster ${action}: `) });
  });
});
