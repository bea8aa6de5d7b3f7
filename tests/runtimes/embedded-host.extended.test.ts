/** An embedded broker works under its host's flags, and never ends its host. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';

const source = (path: string): string =>
  JSON.stringify(new URL(`../../../packages/broker/dist/bundle/${path}`, import.meta.url).href);

/** Runs a program that has `startBroker`, `push` and `until`, and returns what it returns. Rejects if its process fails. */
async function host(program: string, flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<unknown> {
  const script = `(async () => {
    const { startBroker } = await import(${source('mod.js')});
    const push = (url, payload = 1) => {
      const body = JSON.stringify({ items: [{ queue: 'q', payload }] });
      return fetch(url + '/api/v1/push', { method: 'POST', body }).then(({ status }) => status, () => 'closed');
    };
    const until = async (isMet) => {
      while (!(await isMet())) await new Promise((resolve) => setTimeout(resolve, 10));
    };
    ${program}
  })().then((result) => console.log(JSON.stringify(result)))`;
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', script], { env, timeout: 120_000 });
  return JSON.parse(stdout);
}

/** Flags with which the thread of each further shard first runs `code`. */
function inShardThreads(code: string): string[] {
  const module = `import { workerData } from 'node:worker_threads'; if (workerData?.identity) { ${code} }`;
  return ['--import', `data:text/javascript,${encodeURIComponent(module)}`];
}

describe('the host of an embedded broker', () => {
  const settings: readonly (readonly [readonly string[], NodeJS.ProcessEnv?])[] = [
    [['--input-type=module', '--max-old-space-size=512', '--expose-gc', '--title=host']],
    [[], { NODE_OPTIONS: '--input-type=commonjs' }],
  ];
  for (const [flags, env] of settings) {
    it(`runs shards, large bodies and indexing with ${flags.join(' ') || JSON.stringify(env)}`, async () => {
      const program = `
        const lines = [];
        const log = ({ text }) => lines.push(text);
        const broker = await startBroker({ shards: 2, log });
        const statuses = [];
        for (let i = 0; i < 3; i++) statuses.push(await push(broker.url, 'x'.repeat(900_000)));
        const { readdirSync } = await import('node:fs');
        const files = () => readdirSync(broker.dataFolder, { recursive: true });
        await until(() => lines.length > 0 || files().some((name) => name.endsWith('.idx')));
        await broker.stop();
        return [statuses, lines];`;
      assert.deepEqual(await host(program, flags, env), [[201, 201, 201], []]);
    });
  }

  it('gets a rejection when a thread cannot start', async () => {
    const program = 'return startBroker({ shards: 2, log() {} }).catch(({ message }) => message);';
    assert.match(String(await host(program, inShardThreads('throw new Error("planted");'))), /shard 1 .*planted/);
  });

  const onFault = (code: string): string[] =>
    inShardThreads(
      `const channel = new BroadcastChannel('fault'); channel.onmessage = () => { ${code} }; channel.unref();`,
    );
  const tellThreads = "const channel = new BroadcastChannel('fault'); channel.postMessage(null); channel.close();";
  const breakOnce = (path: string, owner: string, method: string, fault: string): string => `
    const { prototype } = (await import(${source(path)})).${owner};
    const original = prototype.${method};
    prototype.${method} = function (...input) {
      prototype.${method} = original;
      ${fault}
    };
    await push(broker.url, 'unconfirmed');`;
  const faults: Readonly<Record<string, readonly [string, string[], RegExp]>> = {
    'a thread throws': [tellThreads, onFault('throw new Error("planted");'), /shard 1 exited .*planted/],
    'a thread exits': [tellThreads, onFault('process.exit(0);'), /shard 1 exited with code 0/],
    'a decision throws halfway': [
      breakOnce('push.js', 'PushDecider', 'emit', 'original.apply(this, input); throw new Error("planted");'),
      [],
      /planted/,
    ],
    'a scheduled task throws': [
      breakOnce(
        'system-scheduler.js',
        'SystemScheduler',
        'soon',
        'original.call(this, () => { throw new Error("planted"); });',
      ),
      [],
      /planted/,
    ],
  };
  for (const [name, [fault, flags, cause]] of Object.entries(faults)) {
    it(`can reopen the data directory after ${name}`, async () => {
      const program = `
        const shards = ${flags.length > 0 ? 2 : 1};
        const fs = await import('node:fs');
        const dataFolder = fs.mkdtempSync((await import('node:os')).tmpdir() + '/lanemq-host-');
        const log = () => { throw new Error('the log function is broken too'); };
        const broker = await startBroker({ shards, dataFolder, log });
        await push(broker.url, 'confirmed');
        ${fault}
        await until(() => fetch(broker.url + '/health').then(() => false, () => true));
        const cause = await broker.stop().catch(({ message }) => message);
        const next = await startBroker({ shards, dataFolder });
        const { messages } = await (await fetch(next.url + '/api/v1/pop/queue/q?batch=10')).json();
        await next.stop();
        fs.rmSync(dataFolder, { recursive: true });
        return [cause, messages.map(({ data }) => data)];`;
      const [message, payloads] = (await host(program, flags)) as [string, unknown[]];
      assert.match(message, cause);
      assert.deepEqual(payloads, ['confirmed']);
    });
  }
});
