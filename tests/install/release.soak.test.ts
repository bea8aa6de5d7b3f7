/**
 * Runs `npm run release` once in a fresh clone, and installs and uses each artifact. LANEMQ_TEST_RELEASE names a directory of
 * artifacts to test instead. Needs git, Podman, Buildah, patchelf, npm and PyPI.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { appendFile, chmod, mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import {
  checkClient,
  checkCommand,
  checkContents,
  checkExamples,
  checkMainJob,
  followTutorial,
  withBroker,
} from '../support/install/checks.ts';
import { image } from '../support/install/containers.ts';
import { followPage } from '../support/manual/follow-page.ts';
import { without } from '../support/programs.ts';
import { checkout, createSandbox, environment, run, type Sandbox } from '../support/sandbox.ts';
import { createImageStore, createMinimalContainer, importNodeImage } from './podman.ts';
import { checkTasks } from './tasks.ts';
import { checkMixedImports, checkTasksAlone } from './tasks-package.ts';

const readSource = (path: string): string => readFileSync(join(checkout, path), 'utf8');
const { version } = JSON.parse(readSource('package.json'));
const lockFile: Record<string, { version: string }> = JSON.parse(readSource('package-lock.json')).packages;
const skip = ['buildah', 'curl', 'git', 'patchelf', 'podman', 'python3'].map(without).find(Boolean);
const given = process.env['LANEMQ_TEST_RELEASE'];
/** The build from nodejs.org. An installed Node may lack the licence file that the release needs. */
const runtimePackage = `node-linux-${process.arch}`;
const runtimeVersion = '26.15.1';
const untracked = [
  'examples/saas/.env',
  'examples/saas/node_modules/a/a.js',
  'deploy/my [1] nöte.key',
  'docs/new/a.md',
  'packages/broker/bin/notes.txt',
];

/** Each dependency in this directory has the version of the lock file, and those that load on demand are there. */
async function checkLockedVersions(directory: string): Promise<void> {
  const installed = (await readdir(directory, { recursive: true }))
    .flatMap((path) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\/package\.json$/.exec(path)?.[1] ?? [])
    .filter((path) => !path.startsWith('node_modules/lanemq'));
  assert.ok(installed.includes('node_modules/@aws-sdk/credential-providers'));
  for (const path of installed) {
    const manifest = JSON.parse(await readFile(join(directory, path, 'package.json'), 'utf8'));
    assert.equal(manifest.version, lockFile[path]?.version, path);
  }
}

describe('the release', { skip }, () => {
  let sandbox: Sandbox;
  let release: string;
  let builder: NodeJS.ProcessEnv;
  /** A PATH without Node. */
  let programs: string;
  const artifact = (name: string): string => join(release, name);
  /** The SDK, then the server. */
  const wheels = async () =>
    (await readdir(release))
      .filter((name) => name.endsWith('.whl'))
      .sort()
      .map(artifact);
  const packedUntracked = (directory: string) => untracked.filter((path) => existsSync(join(directory, path)));

  before(async () => {
    sandbox = await createSandbox();
    programs = await sandbox.directory();
    const python = await run(programs, ['python3', '-c', 'import sys; print(sys.executable)']);
    await symlink(python, join(programs, 'python3'));
    for (const name of ['bash', 'curl', 'dirname', 'git', 'readlink', 'rm', 'script', 'stty', 'touch', 'uname']) {
      await symlink(await run(programs, ['sh', '-c', `command -v ${name}`]), join(programs, name));
    }
    for (const path of untracked) {
      await mkdir(dirname(join(sandbox.source, path)), { recursive: true });
      await writeFile(join(sandbox.source, path), 'secret');
    }
    release = resolve(given ?? join(sandbox.source, 'release'));
    if (given !== undefined) return;
    builder = await createImageStore(await sandbox.directory());
    const [, base] = /^FROM (\S+)/m.exec(readSource('Dockerfile')) ?? assert.fail('no base image');
    await importNodeImage(`docker.io/library/${base}`, await sandbox.directory(), builder);
    await mkdir(release);
    await writeFile(artifact('lanemq-0.0.1.tgz'), 'of an earlier release');
    const runtime = join(await sandbox.project(`${runtimePackage}@${runtimeVersion}`), 'node_modules', runtimePackage);
    await run(sandbox.source, ['npm', 'run', 'release'], { ...builder, PATH: `${runtime}/bin:${builder['PATH']}` });
  });
  after(() => sandbox.remove());

  it('has a checksum for each artifact, and nothing else', async () => {
    const names = (await readdir(release)).filter((name) => name !== 'SHA256SUMS').sort();
    assert.deepEqual(
      names.map((name) => name.replace(/manylinux_2_\d+_\w+/, 'manylinux')),
      [
        `lanemq-${version}-image-${process.arch}.tar`,
        `lanemq-${version}-linux-${process.arch}.tar.gz`,
        `lanemq-${version}-py3-none-any.whl`,
        `lanemq-${version}.tgz`,
        `lanemq-client-${version}.tgz`,
        `lanemq-protocol-${version}.tgz`,
        `lanemq-tasks-${version}.tgz`,
        `lanemq_server-${version}-py3-none-manylinux.whl`,
      ],
    );
    const report = await run(release, ['sha256sum', '--check', '--strict', 'SHA256SUMS']);
    assert.equal(report, names.map((name) => `${name}: OK`).join('\n'));
  });

  it('has an npm package that runs the tutorial, with the command, the embedded broker and the client', async () => {
    const project = await sandbox.directory();
    const tarball = artifact(`lanemq-${version}.tgz`);
    await followTutorial('docs/tutorial.md', project, { 'git+file:///path/to/lanemq': tarball });
    await checkCommand(project);
    checkContents(project);
    await checkExamples(project);
    await checkClient(project, 'lanemq/client', "export { OutboxRelay } from 'lanemq/postgres';");
    await checkTasks(project);
    const installed = join(project, 'node_modules/lanemq');
    assert.deepEqual(packedUntracked(installed), []);
    // npm refuses to publish a private package.
    assert.equal(JSON.parse(await readFile(join(installed, 'package.json'), 'utf8')).private, undefined);
  });

  it('has an npm package of the tasks, which works alone and beside that of the broker', async () => {
    const project = await sandbox.project(artifact(`lanemq-tasks-${version}.tgz`));
    await checkTasksAlone(project);
    await run(project, ['npm', 'install', artifact(`lanemq-${version}.tgz`)]);
    await checkMixedImports(project);
  });

  it('has npm packages of the client and the protocol, which need no other package', async () => {
    const project = await sandbox.project(artifact(`lanemq-client-${version}.tgz`));
    await checkClient(
      project,
      '@lanemq/client',
      `import * as operator from '@lanemq/client/operator';
       queueMicrotask(() => { if (operator.LaneError !== LaneError) throw new Error('two classes'); });`,
    );
    await run(project, ['npm', 'install', artifact(`lanemq-protocol-${version}.tgz`)]);
    const program = `
      import { LaneClient } from '@lanemq/client';
      import { limits } from '@lanemq/protocol';
      const orders = new LaneClient(process.env.LANEMQ_URL).queue('client');
      await orders.push({ hasLimits: limits !== undefined });
      await orders.limit(1).each().consume(({ data }) => console.log(data.hasLimits));`;
    await checkMainJob({ cwd: project, lanemq: [join(checkout, 'bin/lanemq.js')] }, async (env) => {
      assert.equal(await run(project, [process.execPath, '--input-type=module', '--eval', program], env), 'true');
    });
  });

  it('has wheels that run the tutorial, the first examples, the dashboard and the connectors without Node', async () => {
    const project = await sandbox.directory();
    await followTutorial('docs/tutorial-python.md', project, { '/path/to/wheels': release }, { PATH: programs });
    const PATH = `${join(project, '.venv/bin')}:${programs}`;
    const lanemq = join(project, '.venv/bin/lanemq');
    const installation = { cwd: project, lanemq: [lanemq], env: { ...environment, PATH } };
    await checkMainJob(installation);
    await withBroker(installation, (env) => followPage('README.md', { cwd: project, env, replacements: {} }));
    const [task] = /^```python$.*?^```$/ms.exec(readSource('packages/python/README.md')) ?? assert.fail();
    assert.ok(readSource('README.md').includes(task), 'the page on PyPI shows the task of the README');
    // The relay loads its PostgreSQL client before it finds that there is no server.
    const relay = run(project, [lanemq, 'outbox', 'status', '--database-url', `postgres:///app?host=${project}`]);
    await assert.rejects(relay, /lanemq outbox: .*ENOENT/);
  });

  it('has a Linux archive that runs without Node, through a link and as the systemd unit starts it', async () => {
    const [cwd, home] = [await sandbox.directory(), join(await sandbox.directory(), 'with space')];
    await mkdir(home);
    await run(home, ['tar', '-xf', artifact(`lanemq-${version}-linux-${process.arch}.tar.gz`), '--strip-components=1']);
    await symlink(join(home, 'bin/lanemq'), join(cwd, 'lanemq'));
    const unit = await readFile(join(home, 'deploy/lanemq.service'), 'utf8');
    const [, program, ...args] = /^ExecStart=\/opt\/lanemq\/(\S+) (\S+)$/m.exec(unit) ?? assert.fail(unit);
    await checkMainJob({
      cwd,
      lanemq: [join(cwd, 'lanemq')],
      serve: [join(home, program), ...args, '--port', '0'],
      env: { ...environment, PATH: programs },
    });
    await checkLockedVersions(home);
    assert.deepEqual(packedUntracked(home), []);
    for (const name of ['LICENSE', 'LICENSE.node']) assert.ok(existsSync(join(home, name)), name);
  });

  it('has an archive and a server wheel that need only glibc and libstdc++', async (t) => {
    const cwd = await sandbox.directory();
    const env = await createImageStore(await sandbox.directory());
    const container = await createMinimalContainer(await sandbox.directory(), env);
    t.after(() => run(cwd, ['buildah', 'rm', container], env));
    await run(cwd, ['tar', '-xf', artifact(`lanemq-${version}-linux-${process.arch}.tar.gz`), '--strip-components=1']);
    const [, serverWheel] = await wheels();
    await run(cwd, ['python3', '-m', 'zipfile', '--extract', serverWheel, '.']);
    const metadata = await readFile(join(cwd, `lanemq_server-${version}.dist-info/METADATA`), 'utf8');
    const declared = /^License-Expression: (.+)$/m.exec(metadata)?.[1].split(' AND ');
    const locked = Object.values<{ dev?: true; license?: string }>(
      JSON.parse(readSource('package-lock.json')).packages,
    );
    for (const license of locked.flatMap(({ dev, license }) => (dev ? [] : (license?.split(' AND ') ?? []))))
      assert.ok(declared?.includes(license), `the server wheel does not declare ${license}`);
    // Unlike pip, zipfile drops the mode.
    await chmod(join(cwd, 'lanemq_server/runtime/node'), 0o755);
    for (const directory of ['.', 'lanemq_server/runtime']) {
      if (!existsSync(join(cwd, directory, 'lib/libatomic.so.1'))) continue;
      const license = await readFile(join(cwd, directory, 'LICENSE.libatomic'), 'utf8');
      assert.match(license, /has its source.*RUNTIME LIBRARY EXCEPTION.*Version 3, 29 June 2007/s);
    }
    const wheelCommand = ['node', 'node_modules/lanemq/bin/lanemq.js'].map(
      (path) => `/app/lanemq_server/runtime/${path}`,
    );
    for (const command of [['/app/bin/lanemq'], wheelCommand]) {
      const lanemq = ['buildah', 'run', `--volume=${cwd}:/app`, container, '--', ...command];
      await withBroker({ cwd, env, lanemq }, async (_, url) => {
        assert.match(await run(cwd, [...lanemq, 'push', 'orders', 'customer-42', '1', '--url', url], env), /queued/);
      });
    }
  });

  it('has wheels that PyPI accepts, and a platform tag that covers every symbol version', async () => {
    const cwd = await sandbox.directory();
    await run(cwd, ['python3', '-m', 'venv', '.']);
    await run(cwd, ['bin/pip', 'install', '--quiet', '--no-compile', 'twine', 'auditwheel']);
    const files = await wheels();
    await run(cwd, ['bin/twine', 'check', '--strict', ...files]);
    const report = await run(cwd, ['bin/auditwheel', 'show', files[1]]);
    const [, needed] = /platform\s+tag:\s+"manylinux_2_(\d+)_/.exec(report) ?? assert.fail(report);
    const [, claimed] = /manylinux_2_(\d+)_\w+\.whl$/.exec(files[1]) ?? assert.fail(files[1]);
    assert.ok(Number(needed) <= Number(claimed), report);
  });

  it('has an image that runs as a user, requires tokens, passes its health check and keeps data in its volume', async (t) => {
    const cwd = await sandbox.directory();
    const env = await createImageStore(cwd);
    const buildah = (...args: string[]) => run(cwd, ['buildah', ...args], env);
    await run(cwd, ['podman', 'load', '--input', artifact(`lanemq-${version}-image-${process.arch}.tar`)], env);
    const container = await buildah('from', '--pull-never', `localhost/lanemq:${version}`);
    t.after(() => buildah('rm', container));
    const { config } = JSON.parse(await buildah('inspect', '--type=image', `localhost/lanemq:${version}`)).Docker;
    // The tests of the manifests take these from the Dockerfile.
    assert.deepEqual([config.Cmd, config.Healthcheck.Test], [image.command, ['CMD', ...image.healthCheck]]);
    // The container shares this machine's network.
    const [port, healthPort] = await freePorts(2);
    const variables = ['LANEMQ_HOST=127.0.0.1', `LANEMQ_PORT=${port}`, `LANEMQ_HEALTH_PORT=${healthPort}`];
    await buildah('config', ...variables.map((text) => `--env=${text}`), container);
    const inside = ['buildah', 'run', container, '--'];
    const execute = (...command: string[]) => run(cwd, [...inside, ...command], env);
    assert.equal(await execute('node', '--print', 'process.getuid()'), '1000');

    const tokenFile = join(cwd, 'token');
    const withToken = [
      'buildah',
      'run',
      `--volume=${tokenFile}:/token`,
      '--env=LANEMQ_TOKEN_FILE=/token',
      container,
      '--',
    ];
    const installation = { cwd, env, lanemq: [...withToken, 'lanemq'], serve: [...inside, ...config.Cmd] };
    await checkMainJob(installation, async ({ LANEMQ_URL }) => {
      await execute(...image.healthCheck);
      assert.equal((await fetch(`${LANEMQ_URL}/api/v1/pop/queue/orders`)).status, 401);
      const token = await execute('lanemq', 'token', 'create', '--data', '/data', '--role', 'admin', '--name', 'me');
      await writeFile(tokenFile, token);
    });
    const files = await buildah('mount', container);
    assert.deepEqual(await readdir(join(files, 'data')), []);
    assert.deepEqual(await readdir(join(files, 'app/node_modules/lanemq/bin')), ['lanemq.js']);
    await checkLockedVersions(join(files, 'app'));
  });

  if (given !== undefined) return;

  it('installs the dependencies of the image again only when a manifest has changed', async () => {
    await appendFile(join(sandbox.source, 'packages/broker/src/cli/main.ts'), '// Changed.\n');
    const build = ['podman', 'build', '--format=docker', '--target=dependencies', '.'];
    assert.match(await run(sandbox.source, build, builder), /RUN npm ci .*\n--> Using cache/);
  });

  it('refuses uncommitted changes, and keeps the last artifacts', async () => {
    await appendFile(join(sandbox.source, 'README.md'), 'Changed.\n');
    await assert.rejects(run(sandbox.source, ['npm', 'run', 'release'], builder), /not committed:\n M README\.md/);
    assert.ok(existsSync(artifact('SHA256SUMS')));
    assert.doesNotMatch(await run(sandbox.source, ['git', 'status', '--short']), /release/);
  });

  it('leaves untracked files out, also when packed with `npm pack` in the checkout', async () => {
    const env = { ...environment, LANEMQ_SKIP_BUILD: '1' };
    const [{ files }] = JSON.parse(await run(sandbox.source, ['npm', 'pack', '--dry-run', '--json'], env));
    const isPacked = (path: string) => files.some((file: { path: string }) => file.path === path);
    assert.deepEqual([...untracked, 'examples/saas/package.json'].filter(isPacked), ['examples/saas/package.json']);
    assert.doesNotMatch(await run(sandbox.source, ['git', 'status', '--short']), /npmignore/);
  });
});
