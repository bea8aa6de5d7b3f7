/**
 * Fills a directory with everything that runs LaneMQ on a Linux machine without Node: the packed broker, its dependencies in
 * the versions of the lock file, and the Node runtime that runs this script. Prints the oldest glibc that the runtime accepts.
 *
 *   node scripts/standalone.mjs DIRECTORY
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const runtime = realpathSync(process.execPath);
/** Libraries that every distribution with glibc has. */
const systemLibrary = /^(linux-vdso|ld-linux|lib(c|m|dl|rt|pthread|gcc_s|atomic|stdc\+\+)\.so)/;

/** @type {(command: string, ...args: string[]) => string} */
const output = (command, ...args) =>
  execFileSync(command, args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

/** @type {(problem: string) => never} */
function refuseRuntime(problem) {
  process.stderr.write(`Cannot bundle ${runtime}: ${problem}. Use a Linux build of Node from nodejs.org.\n`);
  process.exit(1);
}

/** @returns {string} the newest symbol version of glibc that the runtime uses */
function requiredGlibc() {
  if (process.report.getReport().header.glibcVersionRuntime === undefined) refuseRuntime('it does not use glibc');
  const report = output('ldd', '-v', runtime);
  const [libraries, versions] = report.split('Version information:');
  const names = libraries.match(/[^\s/]+\.so\S*(?= \(0x| =>)/g) ?? [];
  const others = [...new Set(names)].filter((name) => !systemLibrary.test(name));
  if (others.length > 0) refuseRuntime(`it needs ${others.join(', ')}`);
  // The first section is that of the executable; those of its libraries follow.
  const [, own] = versions.split(/:$/m);
  return `2.${Math.max(...[...own.matchAll(/GLIBC_2\.(\d+)/g)].map(([, minor]) => Number(minor)))}`;
}

/** @returns {string} */
function runtimeLicense() {
  const candidates = ['../LICENSE', '../share/doc/nodejs/LICENSE'].map((path) => join(dirname(runtime), path));
  return candidates.find(existsSync) ?? refuseRuntime(`its licence is not at ${candidates.join(' or ')}`);
}

/** @returns {Set<string>} the installed packages that the broker loads, as paths of the lock file */
function dependencyPaths() {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  const paths = new Set();
  /** @type {(from: string, names: string[]) => void} */
  const visit = (from, names) => {
    for (const name of names) {
      const parents = from.split('/').map((_, i, parts) => parts.slice(0, parts.length - i).join('/'));
      const path = [...parents, ''].map((parent) => join(parent, 'node_modules', name)).find((at) => at in packages);
      // Workspaces are links, and are bundled in the broker's package.
      if (packages[path].link || paths.has(path)) continue;
      paths.add(path);
      visit(path, Object.keys(packages[path].dependencies ?? {}));
    }
  };
  const { dependencies, peerDependencies } = packages['packages/broker'];
  visit('packages/broker', Object.keys({ ...dependencies, ...peerDependencies }));
  return paths;
}

const target = resolve(process.argv[2]);
const glibc = requiredGlibc();
cpSync(runtimeLicense(), join(target, 'LICENSE.node'));
cpSync(runtime, join(target, 'node'));

const broker = join(target, 'node_modules/lanemq');
mkdirSync(broker, { recursive: true });
const packed = output('npm', 'pack', '--loglevel=warn', '--workspace=packages/broker', '--pack-destination', target);
const tarball = join(target, packed.split('\n').at(-1));
output('tar', '--extract', '--strip-components=1', '--file', tarball, '--directory', broker);
rmSync(tarball);
for (const path of dependencyPaths()) cpSync(join(root, path), join(target, path), { recursive: true });
process.stdout.write(`${glibc}\n`);
