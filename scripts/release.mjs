/**
 * Builds everything that a release publishes into `release/`, from the files of the current commit, and publishes nothing.
 * The sources are compiled once, in the Dockerfile, so all artifacts contain the same code. CONTRIBUTING.md has the checklist.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const release = join(root, 'release');
const work = mkdtempSync(join(tmpdir(), 'lanemq-release-'));
const source = join(work, 'source');
const artifacts = join(work, 'artifacts');

const libraries = ['protocol', 'client', 'tasks'];

const env = {
  ...process.env,
  // The server wheel bundles the Node that it finds first.
  PATH: dirname(process.execPath) + delimiter + process.env.PATH,
  // Podman's default format has no HEALTHCHECK.
  BUILDAH_FORMAT: 'docker',
  LANEMQ_INSTALLED_BROKER: join(work, 'app'),
  LANEMQ_SKIP_BUILD: '1',
};

const launcher = `#!/bin/sh
root="$(dirname "$(readlink -f "$0")")/.."
exec "$root/node" "$root/node_modules/lanemq/bin/lanemq.js" "$@"
`;

/** @type {(problem: string) => never} */
function fail(problem) {
  process.stderr.write(`Cannot build the release: ${problem}.\n`);
  process.exit(1);
}

/** @type {(command: string[], options?: import('node:child_process').SpawnSyncOptions) => void} */
function run([program, ...args], options = {}) {
  process.stderr.write(`$ ${program} ${args.join(' ')}\n`);
  const { status, error } = spawnSync(program, args, { cwd: source, env, stdio: ['ignore', 2, 2], ...options });
  if (status !== 0) fail(error?.message ?? `${program} failed`);
}

/** @type {(program: string, ...args: string[]) => boolean} */
const succeeds = (program, ...args) => spawnSync(program, args, { env, stdio: 'ignore' }).status === 0;

/** A fresh copy, so that neither untracked files nor the output of an earlier build are shipped. */
function copySources() {
  const git = spawnSync('git', ['status', '--short', '--untracked-files=no'], { cwd: root, encoding: 'utf8' });
  if (git.status !== 0) fail(`it needs a git checkout (${git.error?.message ?? git.stderr.trim()})`);
  if (git.stdout !== '') fail(`these changes are not committed:\n${git.stdout}Commit or stash them`);
  run(['git', 'checkout-index', '--all', `--prefix=${source}/`], { cwd: root });
}

/** @param {string} engine podman or docker */
function buildImage(engine) {
  // Both engines keep this name as it is, and neither looks for it in a public registry.
  const tag = `localhost/lanemq:${version}`;
  run([engine, 'build', '--tag', tag, '.']);
  run([engine, 'save', '--output', join(artifacts, `lanemq-${version}-image-${process.arch}.tar`), tag]);
}

/**
 * Copies the installed broker and the compiled packages out of the Dockerfile's build stage, and links the libraries as npm would.
 * @param {string} engine
 */
function copyBuild(engine) {
  const name = `lanemq-build-${randomUUID()}`;
  run([engine, 'build', '--quiet', '--target', 'build', '--tag', 'localhost/lanemq-build', '.']);
  run([engine, 'create', '--name', name, 'localhost/lanemq-build', 'node']);
  process.on('exit', () => succeeds(engine, 'rm', name));
  run([engine, 'cp', `${name}:/app`, work]);
  run([engine, 'cp', `${name}:/source/packages`, source]);
  mkdirSync(join(source, 'node_modules/@lanemq'), { recursive: true });
  for (const library of libraries)
    symlinkSync(`../../packages/${library}`, join(source, 'node_modules/@lanemq', library));
}

function buildArchive() {
  const name = `lanemq-${version}-linux-${process.arch}`;
  const directory = join(work, name);
  run([process.execPath, 'scripts/standalone.mjs', directory]);
  for (const path of ['LICENSE', 'deploy']) cpSync(join(source, path), join(directory, path), { recursive: true });
  mkdirSync(join(directory, 'bin'));
  writeFileSync(join(directory, 'bin/lanemq'), launcher, { mode: 0o755 });
  // The path that deploy/lanemq.service starts.
  mkdirSync(join(directory, 'node_modules/.bin'));
  symlinkSync('../../bin/lanemq', join(directory, 'node_modules/.bin/lanemq'));
  const file = join(artifacts, `${name}.tar.gz`);
  run(['tar', '--create', '--gzip', '--owner=0', '--group=0', '--file', file, name], { cwd: work });
}

function buildPackages() {
  // The checkout stays private, so that `npm publish` there publishes nothing by accident.
  run(['npm', 'pkg', 'delete', 'private']);
  const workspaces = ['--include-workspace-root', ...libraries.map((library) => `--workspace=packages/${library}`)];
  run(['npm', 'pack', '--loglevel=warn', '--pack-destination', artifacts, ...workspaces]);
}

function buildWheels() {
  const projects = ['./packages/python', './packages/python_server'];
  run(['python3', '-m', 'pip', 'wheel', '--no-deps', '--wheel-dir', artifacts, ...projects]);
}

process.on('exit', () => rmSync(work, { recursive: true, force: true }));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
// Other users must be able to read what they install.
process.umask(0o022);

const engine =
  ['podman', 'docker'].find((name) => succeeds(name, '--version')) ?? fail('the image needs Podman or Docker');
if (!succeeds('python3', '-m', 'pip', '--version')) fail('the wheels need python3 with pip');
copySources();
rmSync(release, { recursive: true, force: true });
mkdirSync(artifacts);

buildImage(engine);
copyBuild(engine);
buildArchive();
buildWheels();
buildPackages();

const checksums = execFileSync('sha256sum', readdirSync(artifacts).sort(), { cwd: artifacts });
writeFileSync(join(artifacts, 'SHA256SUMS'), checksums);
cpSync(artifacts, release, { recursive: true });
process.stdout.write(checksums);
