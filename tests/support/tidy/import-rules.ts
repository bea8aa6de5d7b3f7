/** Rules for imports: which part may import which parts, packages and host modules. */
import { importsOf, resolveSpecifier, sourceText } from './source-text.ts';
import { type Finding, isSource, lineAt, type Rule, type Tree } from './tree.ts';

interface Part {
  /** Parts that may be imported. */
  readonly parts: readonly string[];
  /** Packages of the npm registry that may be imported. */
  readonly packages: readonly string[];
  /** True: `node:` modules may be imported, too. */
  readonly host: boolean;
}

const pure = { packages: [], host: false } as const;

/** The layers of `packages/tasks`, from the lowest. */
const taskLayers = ['values', 'tasks', 'steps', 'worker', 'command', 'testing'];
const below = (layer: string): string[] => [
  'protocol',
  'client',
  ...taskLayers.slice(0, taskLayers.indexOf(layer)).map((name) => `tasks/${name}`),
];

/**
 * The table of allowed imports. All others are forbidden; a new line is a decision (docs/internals). `broker` is the
 * composition root: app.
 */
export const importTable: Readonly<Record<string, Part>> = {
  protocol: { parts: [], ...pure },
  client: { parts: ['protocol'], ...pure },
  dashboard: {
    parts: ['protocol', 'client'],
    packages: ['preact', 'preact/hooks', '@preact/signals', 'uplot'],
    host: false,
  },
  base: { parts: [], ...pure },
  ports: { parts: [], ...pure },
  core: { parts: ['protocol'], ...pure },
  codec: { parts: ['protocol', 'core'], packages: ['xxhash-wasm', 'node:zlib'], host: false },
  engine: { parts: ['protocol', 'core', 'codec'], ...pure },
  answers: { parts: ['protocol', 'core', 'codec', 'engine'], ...pure },
  ephemeral: { parts: ['protocol', 'base', 'codec', 'core', 'ports', 'engine'], ...pure },
  runtime: { parts: ['protocol', 'base', 'core', 'codec', 'ports', 'engine', 'ephemeral'], ...pure },
  storage: { parts: ['base', 'codec', 'ports'], ...pure },
  log: { parts: ['ports', 'storage'], ...pure },
  folder: { parts: ['base', 'ports', 'core', 'codec', 'runtime', 'storage', 'log'], ...pure },
  cluster: { parts: ['base', 'ports', 'core', 'codec', 'runtime', 'storage', 'log', 'folder'], ...pure },
  nats: { parts: ['ports', 'system'], packages: ['@nats-io/transport-node', '@nats-io/jetstream'], host: true },
  system: { parts: ['ports'], packages: ['croner'], host: true },
  proxy: { parts: ['config'], packages: [], host: true },
  s3: {
    parts: ['ports', 'config', 'proxy'],
    packages: ['@aws-sdk/client-s3', '@aws-sdk/credential-providers', '@smithy/node-http-handler'],
    host: true,
  },
  routing: { parts: ['protocol', 'core', 'codec', 'ports', 'engine', 'answers'], ...pure },
  features: {
    parts: ['protocol', 'base', 'ports', 'core', 'codec', 'engine', 'answers', 'routing', 'runtime'],
    ...pure,
  },
  // features/*/http*.ts
  'feature routes': {
    parts: ['protocol', 'core', 'codec', 'engine', 'answers', 'routing', 'http', 'features'],
    packages: ['valibot'],
    host: true,
  },
  transport: { parts: ['protocol', 'engine', 'routing'], packages: [], host: true },
  http: {
    parts: ['protocol', 'routing', 'transport', 'base', 'config', 'core', 'codec', 'engine', 'answers'],
    packages: ['valibot'],
    host: true,
  },
  migration: {
    parts: ['protocol', 'ports', 'core', 'codec', 'runtime', 'storage', 'log', 'folder', 'system'],
    packages: [],
    host: true,
  },
  backup: {
    parts: [
      'protocol',
      'base',
      'ports',
      'core',
      'codec',
      'runtime',
      'storage',
      'log',
      'folder',
      'system',
      'config',
      'migration',
    ],
    packages: [],
    host: true,
  },
  tokens: { parts: ['protocol', 'core', 'http'], packages: ['jose'], host: true },
  config: { parts: ['protocol'], packages: [], host: true },
  broker: {
    parts: [
      'protocol',
      'base',
      'ports',
      'core',
      'codec',
      'engine',
      'answers',
      'runtime',
      'storage',
      'log',
      'folder',
      'cluster',
      'nats',
      'system',
      's3',
      'routing',
      'transport',
      'http',
      'tokens',
      'migration',
      'backup',
      'config',
      'features',
      'feature routes',
    ],
    packages: [],
    host: true,
  },
  // The outbox relay and HTTP delivery are applications of the SDK.
  connectors: {
    parts: ['protocol', 'client'],
    packages: ['pg', 'pgpass/lib/helper.js', 'standardwebhooks'],
    host: true,
  },
  // What a web application imports, which must also run in an edge runtime.
  'tasks/values': { parts: below('values'), ...pure },
  'tasks/tasks': { parts: below('tasks'), ...pure },
  'tasks/steps': { parts: below('steps'), packages: [], host: true },
  'tasks/worker': { parts: below('worker'), packages: [], host: true },
  'tasks/command': { parts: below('command'), packages: [], host: true },
  // broker and connectors: the test broker's process.
  'tasks/testing': { parts: [...below('testing'), 'broker', 'connectors'], packages: [], host: true },
  // codec and storage: the offline commands print record types by name, and the report about a log.
  cli: {
    parts: [
      'protocol',
      'client',
      'config',
      'broker',
      'codec',
      'storage',
      'tokens',
      'migration',
      'backup',
      'connectors',
      'tasks/command',
      'proxy',
    ],
    packages: ['string-width', 'undici', 'valibot'],
    host: true,
  },
};

/** The other features that each feature may import. */
export const featureTable: Readonly<Record<string, readonly string[]>> = {
  accounts: ['groups', 'partitions'],
  actionbase: [],
  analytics: ['queues'],
  browse: ['queues'],
  'dead-letters': [],
  delayed: [],
  diagnostics: ['browse', 'groups'],
  feed: ['fetch'],
  pops: [],
  fetch: [],
  groups: [],
  jobs: ['accounts', 'browse', 'delayed', 'partitions'],
  kv: [],
  locks: [],
  logs: ['browse', 'partitions'],
  partitions: ['browse'],
  queues: [],
  streams: [],
  timers: [],
  workers: [],
};

/** Parts in which nothing of the host (Node) may be used. */
export const pureParts: readonly string[] = [
  'base',
  'core',
  'codec',
  'ports',
  'engine',
  'answers',
  'routing',
  'ephemeral',
  'runtime',
  'features',
  'storage',
  'log',
  'folder',
  'cluster',
];

/** Directories below the top level that are parts of their own. */
const nestedParts =
  'platform/system/(?:s3|proxy)|platform/\\w+|storage/(?:log|folder|backup|migration)|cluster/(?:nats|transport)|http/tokens|runtime/ephemeral';
const brokerFile = new RegExp(`^packages/broker/src/(${nestedParts}|[^/]+)/`);
/** Directories that are compiled with another part. */
const partOfFolder: Readonly<Record<string, string>> = {
  app: 'broker',
};
const packageOfPart: Readonly<Record<string, string>> = {
  '@lanemq/protocol': 'protocol',
  '@lanemq/client': 'client',
  '@lanemq/client/operator': 'client',
  lanemq: 'broker',
  'lanemq/postgres': 'connectors',
  '@lanemq/tasks/command': 'tasks/command',
};

/** The part of the table that a source belongs to; undefined for tests, scripts and benchmarks. */
export function partOf(path: string): string | undefined {
  if (path.startsWith('packages/protocol/src/')) return 'protocol';
  if (path.startsWith('packages/client/src/')) return 'client';
  if (path.startsWith('packages/dashboard/src/')) return 'dashboard';
  if (path.startsWith('packages/broker/connectors/')) return 'connectors';
  if (path.startsWith('packages/tasks/src/')) return `tasks/${path.split('/')[3]}`;
  if (!path.startsWith('packages/broker/src/')) return undefined;
  if (/\/features\/[^/]+\/http[^/]*$/.test(path)) return 'feature routes';
  const folder = brokerFile.exec(path)?.[1].split('/').at(-1) ?? 'broker';
  return partOfFolder[folder] ?? folder;
}

function wordsOf(names: readonly string[]): string {
  return names.length === 0 ? 'nothing' : names.join(', ');
}

/** Imports inside the packages follow the table. */
export const importsKeepToTheTable: Rule = (tree) => {
  const findings: Finding[] = [];
  for (const [path, text] of tree) {
    const part = partOf(path);
    if (part === undefined || !isSource(path)) continue;
    const allowed = importTable[part];
    if (allowed === undefined) {
      findings.push({
        path,
        line: 0,
        message: `the folder ${part} is not in the import table: add a line to tests/support/tidy/import-rules.ts and to ARCHITECTURE.md, with its reason in docs/internals`,
      });
      continue;
    }
    const source = sourceText(text);
    for (const { specifier, position } of importsOf(source)) {
      const message = specifier.startsWith('.')
        ? relativeFault(tree, path, part, allowed, specifier)
        : packageFault(part, allowed, specifier);
      if (message !== null) findings.push({ path, line: lineAt(text, position), message });
    }
  }
  return findings;
};

function relativeFault(tree: Tree, path: string, part: string, allowed: Part, specifier: string): string | null {
  const target = resolveSpecifier(path, specifier);
  // A module that the build generates has only a declaration beside its importer.
  if (/^\.\/[\w-]+\.js$/.test(specifier) && tree.has(target.replace(/ts$/, 'd.ts'))) return null;
  if (!isSource(specifier)) return `'${specifier}' must end in .ts or .tsx, the name of the source`;
  if (!tree.has(target)) return `'${specifier}' leads to ${target}, which does not exist`;
  const [feature, imported] = [path, target].map((file) => /\/src\/features\/([^/]+)\//.exec(file)?.[1]);
  if (feature && imported && feature !== imported && !featureTable[feature]?.includes(imported)) {
    return `the feature ${feature} may not import ${imported}: list it in featureTable, or move what they share to the kernel`;
  }
  const other = partOf(target);
  if (other === part) return null;
  if (other === undefined || other === 'protocol' || other === 'client') {
    return `'${specifier}' leaves the package: import it by its package name`;
  }
  if (allowed.parts.includes(other)) return null;
  return `${part} may import ${wordsOf(allowed.parts)}, not ${other}: pass what you need in as an argument, or through an interface in ports`;
}

function packageFault(part: string, allowed: Part, specifier: string): string | null {
  if (specifier.startsWith('node:')) {
    if (allowed.host || allowed.packages.includes(specifier)) return null;
    return `${part} has no host: take ${specifier} behind an interface in ports and implement it in system`;
  }
  const own = packageOfPart[specifier];
  if (own !== undefined) {
    if (allowed.parts.includes(own)) return null;
    return `${part} may import ${wordsOf(allowed.parts)}, not ${own}`;
  }
  if (allowed.packages.includes(specifier)) return null;
  return `${part} may use the packages: ${wordsOf(allowed.packages)}; '${specifier}' needs a folder that wraps it, a section in docs/dependencies.md and a line in the import table`;
}

interface PackageFile {
  readonly name?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

export function packageFile(tree: Tree, path: string): PackageFile {
  return JSON.parse(tree.get(path) ?? '{}') as PackageFile;
}

/** The package of a specifier: `@scope/name/deep` gives `@scope/name`, `name/deep` gives `name`. */
function packageName(specifier: string): string {
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}

/** Every imported package is declared: in the package's own package.json, or in the root's for tests and scripts. */
export const importsAreDeclared: Rule = (tree) => {
  const findings: Finding[] = [];
  const workspace = new Set(['@lanemq/protocol', '@lanemq/client', '@lanemq/tasks', 'lanemq']);
  const root = packageFile(tree, 'package.json');
  for (const [path, text] of tree) {
    if (!isSource(path)) continue;
    const home = /^packages\/[^/]+(?=\/src\/)|^examples\/saas/.exec(path)?.[0];
    const { name: own, dependencies, peerDependencies } = packageFile(tree, `${home}/package.json`);
    const declared = new Set(
      home === undefined
        ? [...Object.keys(root.devDependencies ?? {}), ...workspace, ...brokerDependencies(tree)]
        : [own, ...Object.keys({ ...dependencies, ...peerDependencies })],
    );
    // Declaring the broker, even as an optional peer, would make npm look for it in a registry.
    if (partOf(path) === 'tasks/testing') declared.add('lanemq');
    const source = sourceText(text);
    for (const { specifier, position } of importsOf(source)) {
      if (specifier.startsWith('.') || specifier.startsWith('node:')) continue;
      const name = packageName(specifier);
      if (declared.has(name)) continue;
      const file = home === undefined ? 'devDependencies of package.json' : `dependencies of ${home}/package.json`;
      findings.push({
        path,
        line: lineAt(text, position),
        message: `'${name}' is not among the ${file}: declare it there with an exact version, or do without it`,
      });
    }
  }
  return findings;
};

/** The broker's dependencies, which its tests may import. */
function brokerDependencies(tree: Tree): string[] {
  return Object.keys(packageFile(tree, 'packages/broker/package.json').dependencies ?? {});
}
