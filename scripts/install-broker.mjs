/**
 * Installs the packed broker into DIRECTORY/node_modules, with its dependencies in the versions of the lock file.
 *
 *   node scripts/install-broker.mjs DIRECTORY
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/** @type {(command: string, ...args: string[]) => string} */
const output = (command, ...args) =>
  execFileSync(command, args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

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
  visit('packages/broker', Object.keys(packages['packages/broker'].dependencies));
  return paths;
}

const target = resolve(process.argv[2]);
const broker = join(target, 'node_modules/lanemq');
mkdirSync(broker, { recursive: true });
const packed = output('npm', 'pack', '--loglevel=warn', '--workspace=packages/broker', '--pack-destination', target);
const tarball = join(target, packed.split('\n').at(-1));
output('tar', '--extract', '--strip-components=1', '--file', tarball, '--directory', broker);
rmSync(tarball);
for (const path of dependencyPaths()) cpSync(join(root, path), join(target, path), { recursive: true });
