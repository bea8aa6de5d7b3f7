/**
 * `npm run test:queen-rust`: runs the integration tests of the crate `queen-mq` against a fresh broker.
 * Cargo downloads and builds the crate outside the repository. Arguments go to `lanemq serve`.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { BrokerProcess } from '../support/broker-process.ts';

const version = '2.7.0';
const expectedTests = 198;
const suites = ['admin', 'core', 'coverage', 'docs', 'kv_timers', 'locks', 'reads', 'semantics', 'streams'];
/** These test the client's failover, by connecting to ports other than the broker's. */
const skipped = ['unreachable_b', 'with_failover_off'];
const directory = join(tmpdir(), `lanemq-conformance-queen-rust-${version}`);
const crate = join(directory, 'crate');

/** Returns the standard output, which is also printed for tests. */
async function cargo(cwd: string, args: readonly string[], variables: object = {}): Promise<string> {
  const env = { ...process.env, CARGO_PROFILE_DEV_DEBUG: '0', CARGO_INCREMENTAL: '0', ...variables };
  const child = spawn('cargo', args, { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] });
  const chunks: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => chunks.push(chunk));
  if (args[0] === 'test') child.stdout.pipe(process.stdout);
  const [code] = await once(child, 'close');
  assert.equal(code, 0, `cargo ${args[0]} failed`);
  return Buffer.concat(chunks).toString();
}

/** Cargo has no download command, so an empty package depends on the crate. */
async function download(): Promise<void> {
  const stub = join(directory, 'download');
  mkdirSync(join(stub, 'src'), { recursive: true });
  writeFileSync(join(stub, 'src/lib.rs'), '');
  const manifest = `[package]\nname = "download"\nedition = "2021"\n[dependencies]\nqueen-mq = "=${version}"\n`;
  writeFileSync(join(stub, 'Cargo.toml'), manifest);
  const metadata = await cargo(stub, ['metadata', '--quiet', '--format-version', '1']);
  const { packages } = JSON.parse(metadata) as { packages: { name: string; manifest_path: string }[] };
  const [{ manifest_path }] = packages.filter(({ name }) => name === 'queen-mq');
  cpSync(dirname(manifest_path), crate, { recursive: true });
}

if (!existsSync(join(crate, 'Cargo.toml'))) await download();
const test = ['test', '--quiet', '--no-fail-fast', ...suites.flatMap((suite) => ['--test', suite])];
await cargo(crate, [...test, '--no-run']);

const broker = await BrokerProcess.start({
  args: process.argv.slice(2),
  env: { LANEMQ_COMPAT: 'queen', LANEMQ_ENCRYPTION_KEY: randomBytes(32).toString('hex') },
});
try {
  const env = { QUEEN_TEST_URL: broker.url, QUEEN_TEST_STRICT: '1' };
  const output = await cargo(crate, [...test, '--', ...skipped.flatMap((name) => ['--skip', name])], env);
  const passed = [...output.matchAll(/(\d+) passed;/g)].reduce((sum, [, count]) => sum + Number(count), 0);
  assert.equal(passed, expectedTests);
  process.stdout.write(`queen-mq ${version}: ${passed} tests passed\n`);
} finally {
  await broker.dispose();
}
