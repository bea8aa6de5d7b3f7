/**
 * Fills a directory with everything that runs LaneMQ on a Linux machine without Node: the packed broker, its dependencies in
 * the versions of the lock file, and the Node runtime that runs this script. Prints the oldest glibc that the runtime accepts.
 *
 *   node scripts/standalone.mjs DIRECTORY
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, realpathSync } from 'node:fs';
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

const target = resolve(process.argv[2]);
const glibc = requiredGlibc();
cpSync(runtimeLicense(), join(target, 'LICENSE.node'));
cpSync(runtime, join(target, 'node'));
// The release command has already installed the broker.
const installed = process.env.LANEMQ_INSTALLED_BROKER;
if (installed) cpSync(installed, target, { recursive: true });
else output(process.execPath, 'scripts/install-broker.mjs', target);
process.stdout.write(`${glibc}\n`);
