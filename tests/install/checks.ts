/** What must work after any kind of install. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { copyFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { followPage } from '../manual/follow-page.ts';
import { linksResolve } from '../tidy/document-rules.ts';
import { checkout, environment, run } from './sandbox.ts';

const compile = [
  process.execPath,
  join(checkout, 'node_modules/typescript/bin/tsc'),
  ...'--strict --module node16 --target es2022 --skipLibCheck false --types node --typeRoots'.split(' '),
  join(checkout, 'node_modules/@types'),
];

/** Starts a process, calls `use` once its stdout matches `ready`, and stops it with SIGTERM. */
async function whileRunning(
  cwd: string,
  [command, ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  ready: RegExp,
  use: (match: RegExpExecArray) => unknown,
): Promise<void> {
  const child = spawn(command, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const closed = once(child, 'close');
  let stdout = '';
  let stderr = '';
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  const matched = new Promise<RegExpExecArray>((resolve, reject) => {
    child.stdout.on('data', (chunk) => {
      stdout += chunk;
      const match = ready.exec(stdout);
      if (match !== null) resolve(match);
    });
    closed.then(() => reject(new Error(`${command} exited early:\n${stdout}${stderr}`)), reject);
  });
  try {
    await use(await matched);
  } finally {
    child.kill();
    await closed;
  }
}

function withBroker(
  cwd: string,
  lanemq: string,
  use: (env: NodeJS.ProcessEnv, url: string) => Promise<void>,
): Promise<void> {
  return whileRunning(cwd, [lanemq, 'serve', '--port', '0'], environment, /listening on (\S+) /, ([, url]) =>
    use({ ...environment, LANEMQ_URL: url }, url),
  );
}

/** The command serves the dashboard, and a pushed message survives a restart. */
export async function checkCommand(cwd: string, lanemq = join(cwd, 'node_modules/.bin/lanemq')): Promise<void> {
  await withBroker(cwd, lanemq, async (env, url) => {
    const response = await fetch(`${url}/ui/`, { headers: { accept: 'text/html' } });
    const [script] = /assets\/main-\w+\.js/.exec(await response.text()) ?? assert.fail('no dashboard');
    const asset = await fetch(new URL(script, response.url));
    assert.match(asset.headers.get('content-type') ?? '', /javascript/);
    assert.notEqual(await asset.text(), '');
    await run(cwd, [lanemq, 'push', 'orders', 'customer-42', '{"order":9137}'], env);
  });
  await withBroker(cwd, lanemq, async (env) => {
    assert.match(await run(cwd, [lanemq, 'pop', 'orders'], env), /"order":9137/);
  });
}

/** Without the manual, the installed package is under 11 MB, and the links of its pages lead to files in it. */
export function checkContents(cwd: string): void {
  const root = join(cwd, 'node_modules/lanemq');
  const paths = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((path) =>
    statSync(join(root, path)).isFile(),
  );
  const bytes = paths
    .filter((path) => !path.startsWith('docs/'))
    .reduce((sum, path) => sum + statSync(join(root, path)).size, 0);
  assert.ok(bytes < 11e6, `${bytes} bytes`);
  const own = paths.filter((path) => !path.startsWith('node_modules/'));
  const textOf = (path: string): string => (path.endsWith('.md') ? readFileSync(join(root, path), 'utf8') : '');
  assert.deepEqual(linksResolve(new Map(own.map((path) => [path, textOf(path)]))), []);
}

/** Follows a page that installs LaneMQ and starts a broker, with a free port in place of the default one. */
export async function followTutorial(
  page: string,
  cwd: string,
  replacements: Readonly<Record<string, string>>,
  variables: NodeJS.ProcessEnv = {},
): Promise<void> {
  const [port] = await freePorts(1);
  const env = {
    ...environment,
    NODE_EXTRA_CA_CERTS: environment['NODE_EXTRA_CA_CERTS'] ?? environment['NPM_EXTRA_CA_CERTS'],
    LANEMQ_PORT: `${port}`,
    LANEMQ_URL: `http://127.0.0.1:${port}`,
    TZ: 'UTC',
    ...variables,
  };
  await followPage(page, { cwd, env, replacements: { ...replacements, '127.0.0.1:6632': `127.0.0.1:${port}` } });
}

/** The producer and worker of the README, with a restart between them, and the embedding example. */
export async function checkExamples(cwd: string): Promise<void> {
  const files = ['quickstart-shop.ts', 'quickstart-billing.ts', 'testing-your-application.ts'];
  for (const name of files) await copyFile(join(checkout, 'examples', name), join(cwd, name));
  await run(cwd, [...compile, ...files]);
  // The path that service units and the Dockerfile use.
  const lanemq = join(cwd, 'node_modules/lanemq/bin/lanemq.js');
  await withBroker(cwd, lanemq, async (env) => {
    assert.match(await run(cwd, [process.execPath, 'quickstart-shop.js'], env), /queued/);
  });
  await withBroker(cwd, lanemq, (env) =>
    whileRunning(cwd, [process.execPath, 'quickstart-billing.js'], env, /shipped/, ({ input }) =>
      assert.match(input, /created.*paid.*shipped/s),
    ),
  );
  assert.match(await run(cwd, [process.execPath, 'testing-your-application.js']), /pass 1$/m);
}

/** The client type-checks and runs as ESM and as CommonJS, with and without the DOM types. */
export async function checkClient(cwd: string, specifier: string, moreImports = ''): Promise<void> {
  const program = `${moreImports}
import { createServer, type AddressInfo } from 'node:net';
import { LaneClient, LaneError } from '${specifier}';

const server = createServer((socket) => socket.once('data', () => socket.destroy())).listen(0, '127.0.0.1', () => {
  const url = 'http://127.0.0.1:' + (server.address() as AddressInfo).port;
  const orders = new LaneClient({ url, retryAttempts: 1 }).queue<{ order: number }>('orders');
  // @ts-expect-error The payload has another type.
  () => orders.push({ order: 'x' });
  orders.push({ order: 1 }).catch((error) => process.stdout.write(String(error instanceof LaneError), () => process.exit()));
});
`;
  const files = ['program.mts', 'program.cts'];
  for (const name of files) await writeFile(join(cwd, name), program);
  for (const lib of ['es2022', 'es2023,dom']) await run(cwd, [...compile, '--lib', lib, ...files]);
  for (const name of ['program.mjs', 'program.cjs']) assert.equal(await run(cwd, [process.execPath, name]), 'true');
}
