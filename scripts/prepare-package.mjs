/**
 * The lifecycle scripts of all packages; npm runs them in the directory of the package.
 *
 * The repository root is itself the package `lanemq`, because that is what npm installs from a git URL. Each package bundles
 * the workspace packages that it depends on, so that no install asks a registry for one of them.
 */
import { execFileSync, execSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const compiler = join(root, 'node_modules/typescript/bin/tsc');
/** Output goes to stderr: the stdout of `npm pack` is the name of the tarball. */
const inRoot = { cwd: root, stdio: ['ignore', 2, 2] };
const { env } = process;

const node = (...args) => execFileSync(process.execPath, args, inRoot);
const isWithin = (path, directory) => (realpathSync(path) + sep).startsWith(realpathSync(directory) + sep);

function build() {
  // The release command packs several packages from one build.
  if (env.LANEMQ_SKIP_BUILD === '1') return;
  // The flags override those of the outer npm command, which are inherited through the environment.
  if (!existsSync(compiler)) {
    execSync(
      'npm ci --global=false --location=project --dry-run=false --include=dev --include=optional --ignore-scripts --no-audit --no-fund',
      inRoot,
    );
  }
  node(compiler, '-b', '--noCheck', 'packages/broker/src/cli');
  for (const script of ['scripts/bundle.mjs', 'scripts/package-files.mjs', 'packages/dashboard/build.mjs'])
    node(script);
}

/** npm bundles only what is in a package's own node_modules, and links workspaces only into that of the root. */
function bundleLinks() {
  if (process.cwd() === root) return [];
  const { bundleDependencies = [] } = JSON.parse(readFileSync('package.json', 'utf8'));
  return bundleDependencies.map((name) => join('node_modules', name));
}

/**
 * For `npm install --global <git URL>`, npm runs a nested `npm install` in a temporary clone. That command inherits
 * `--global`, so it replaces the install directory with a link to the clone, which npm deletes afterwards.
 */
function undoGlobalLink() {
  const { npm_config_global_prefix: prefix, npm_config_cache: cache } = env;
  if (!prefix || !cache || !existsSync(cache) || !isWithin(root, cache)) return;
  const installed = join(prefix, process.platform === 'win32' ? '' : 'lib', 'node_modules/lanemq');
  if (!existsSync(installed) || realpathSync(installed) !== root) return;
  unlinkSync(installed);
  mkdirSync(installed);
}

/** The directories of the package that are in git, as opposed to built. */
function sourceDirectories() {
  const { files = [] } = JSON.parse(readFileSync('package.json', 'utf8'));
  const paths = files.filter((entry) => !/^!|\bdist\b/.test(entry)).map((entry) => entry.replace(/^\//, ''));
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isDirectory());
}

/** Keeps what git does not track out of the package, such as the tokens that running an example has written. */
function ignoreUntracked(directory) {
  const git = spawnSync('git', ['ls-files', '-z', '--others', '--directory'], { cwd: directory, encoding: 'utf8' });
  // Outside a git checkout, only the exclusions in `files` apply.
  if (git.status !== 0 || !existsSync(join(root, '.git'))) return;
  const paths = git.stdout.split('\0').filter((path) => path !== '' && path !== 'reference/sdk/');
  const patterns = paths.map(
    (path) => `/${path.replace(/[^\w/.-]/gu, (mark) => (/[ -~]/.test(mark) ? `\\${mark}` : '*'))}\n`,
  );
  if (patterns.length > 0) writeFileSync(join(directory, '.npmignore'), patterns.join(''));
}

const scripts = {
  /** The only script that npm runs for a git dependency. It also runs for `npm ci` in a checkout, which needs no build. */
  prepare() {
    if (isWithin(env.INIT_CWD ?? root, root)) return;
    undoGlobalLink();
    build();
  },
  prepack() {
    build();
    for (const directory of sourceDirectories()) ignoreUntracked(directory);
    for (const link of bundleLinks().filter((path) => !existsSync(path))) {
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(realpathSync(join(root, link)), link, 'junction');
    }
  },
  postpack() {
    for (const directory of sourceDirectories()) rmSync(join(directory, '.npmignore'), { force: true });
    for (const link of bundleLinks()) unlinkSync(link);
  },
};

scripts[process.argv[2] ?? 'prepack']();
