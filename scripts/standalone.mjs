/**
 * Fills a directory with everything that runs LaneMQ on a Linux machine without Node: the packed broker, its dependencies in
 * the versions of the lock file, and the Node runtime that runs this script, with the libraries that slim images lack. Prints the
 * oldest glibc that they accept.
 *
 *   node scripts/standalone.mjs DIRECTORY
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const runtime = realpathSync(process.execPath);
/** glibc and the C++ runtime, which slim images have too. A copy of them would need the glibc of this machine. */
const systemLibrary = /^(ld-linux|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+)\.so)/;
/** Libraries that are copied beside the runtime, with the parts of their licences and each part's place in Debian and Fedora. */
const bundledLicenses = new Map([
  [
    'libatomic.so.1',
    [
      ['/usr/share/doc/libatomic1/copyright', '/usr/share/licenses/libgcc/COPYING.RUNTIME'],
      ['/usr/share/common-licenses/GPL-3', '/usr/share/licenses/libgcc/COPYING3'],
    ],
  ],
]);

/** @type {(command: string, ...args: string[]) => string} */
const output = (command, ...args) =>
  execFileSync(command, args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

/** @type {(problem: string) => never} */
function refuseRuntime(problem) {
  process.stderr.write(`Cannot bundle ${runtime}: ${problem}. Use a Linux build of Node from nodejs.org.\n`);
  process.exit(1);
}

/** @returns {Map<string, string>} the paths of the libraries to bundle, by name */
function librariesToBundle() {
  if (process.report.getReport().header.glibcVersionRuntime === undefined) refuseRuntime('it does not use glibc');
  const loaded = new Map(
    [...output('ldd', runtime).matchAll(/([^\s/]+) => (.+) \(0x/g)].map((match) => match.slice(1)),
  );
  const names = [...loaded.keys()].filter((name) => !systemLibrary.test(name));
  const others = names.filter((name) => !bundledLicenses.has(name));
  if (others.length > 0) refuseRuntime(`it needs ${others.join(', ')}`);
  // The loader may prefer the copy of another compiler. The licence notice names the system's, which lies beside glibc.
  return new Map(names.map((name) => [name, join(dirname(loaded.get('libc.so.6')), name)]));
}

/** @type {(file: string) => number} the minor version of the oldest glibc that can load the file */
function requiredGlibc(file) {
  const [, versions] = output('ldd', '-v', file).split('Version information:');
  // The first section is that of the file; those of its libraries follow.
  const [, own] = versions.split(/:$/m);
  const minors = [...own.matchAll(/GLIBC_2\.(\d+)/g)].map(([, minor]) => Number(minor));
  return Math.max(...minors, own.includes('GLIBC_ABI_DT_RELR') ? 36 : 0);
}

/** @type {(name: string, candidates: string[]) => Buffer} */
function readLicense(name, candidates) {
  const license =
    candidates.find(existsSync) ?? refuseRuntime(`the licence of ${name} is not at ${candidates.join(' or ')}`);
  return readFileSync(license);
}

/** @type {(path: string) => string} where to get the source of a system library, as the GPL requires */
function sourceNotice(path) {
  const name = basename(path);
  const [, system] = /^PRETTY_NAME="?([^"\n]*)/m.exec(readFileSync('/etc/os-release', 'utf8')) ?? [];
  const query =
    'dpkg-query --show "$(dpkg-query --search "*/$1" | head -n 1 | cut -d: -f1)" || rpm --query --file "$2"';
  const owner = spawnSync('sh', ['-c', query, 'sh', name, path], { encoding: 'utf8' });
  if (owner.status !== 0) refuseRuntime(`${path} belongs to no package of the system`);
  const version = owner.stdout.trim().replace(/\s+/g, ' ');
  return `lib/${name} is an unmodified copy from the package ${version} of ${system}, whose archive has its source.\n`;
}

// The release command has already installed the broker.
const installed = process.env.LANEMQ_INSTALLED_BROKER;
const target = resolve(process.argv[2]);
const libraries = librariesToBundle();
if (libraries.size > 0 && spawnSync('patchelf', ['--version']).status !== 0) {
  process.stderr.write(`Cannot bundle ${[...libraries.keys()].join(', ')} with ${runtime}: install patchelf.\n`);
  process.exit(1);
}
const glibc = `2.${Math.max(...[runtime, ...libraries.values()].map(requiredGlibc))}`;
const nodeLicenses = ['../LICENSE', '../share/doc/nodejs/LICENSE'].map((path) => join(dirname(runtime), path));
mkdirSync(target, { recursive: true });
// Some installers of Node leave its licence out. A release must have the text, but a user's own installation is not distributed.
const nodeLicense =
  installed || nodeLicenses.some(existsSync)
    ? readLicense('node', nodeLicenses)
    : `Before you distribute this Node, add https://github.com/nodejs/node/blob/${process.version}/LICENSE\n`;
writeFileSync(join(target, 'LICENSE.node'), nodeLicense);
cpSync(runtime, join(target, 'node'));
for (const [name, path] of libraries) {
  const parts = bundledLicenses.get(name).map((candidates) => readLicense(name, candidates));
  writeFileSync(join(target, `LICENSE.${name.split('.')[0]}`), [sourceNotice(path), ...parts].join('\n'));
  cpSync(path, join(target, 'lib', name), { dereference: true });
}
if (libraries.size > 0) output('patchelf', '--set-rpath', '$ORIGIN/lib', join(target, 'node'));
if (installed) cpSync(installed, target, { recursive: true });
else output(process.execPath, 'scripts/install-broker.mjs', target);
process.stdout.write(`${glibc}\n`);
