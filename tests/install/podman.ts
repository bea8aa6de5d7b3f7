/** A private image store for Podman and Buildah, which works without a container runtime and without an image registry. */
import { existsSync } from 'node:fs';
import { cp, mkdir, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { environment, run } from '../support/sandbox.ts';

/** Resolves with the environment in which both programs use this directory. */
export async function createImageStore(directory: string): Promise<NodeJS.ProcessEnv> {
  const [storage, registries] = ['storage.conf', 'registries.conf'].map((name) => join(directory, name));
  // An overlay cannot be stacked on that of a container. The other driver copies every layer.
  const driver = (await run(directory, ['stat', '-f', '-c', '%T', '.'])) === 'overlayfs' ? 'vfs' : 'overlay';
  await writeFile(
    storage,
    `[storage]\ndriver = "${driver}"\ngraphroot = "${directory}/graph"\nrunroot = "${directory}/run"\n`,
  );
  await writeFile(registries, '[[registry]]\nlocation = "docker.io"\nblocked = true\n');
  return {
    ...environment,
    BUILDAH_ISOLATION: 'chroot',
    CONTAINERS_STORAGE_CONF: storage,
    CONTAINERS_REGISTRIES_CONF: registries,
  };
}

/** Stores a stand-in for the official Node image: its user, and this machine's Node, npm and basic programs. */
export async function importNodeImage(name: string, directory: string, env: NodeJS.ProcessEnv): Promise<void> {
  const root = join(directory, 'root');
  const shell = (script: string) => run(directory, ['sh', '-c', script]);
  const copy = (from: string, to: string) => cp(from, join(root, to), { recursive: true, dereference: true });
  for (const path of ['etc', 'root', 'tmp', 'usr/bin']) await mkdir(join(root, path), { recursive: true });
  await symlink('usr/bin', join(root, 'bin'));
  await writeFile(join(root, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/tmp:/bin/sh\n');
  await writeFile(join(root, 'etc/group'), 'root:x:0:\nnode:x:1000:\n');
  for (const program of ['chown', 'env', 'gzip', 'ln', 'mkdir', 'node', 'rm', 'sh', 'tar']) {
    const path = await shell(`command -v ${program}`);
    await copy(path, `usr/bin/${program}`);
    for (const library of (await run(directory, ['ldd', path])).match(/\/\S+/g) ?? []) {
      // The image has no ld.so.conf, so its loader searches only the default directories.
      await copy(library, library.includes('/ld-linux') ? library : `usr/lib/${basename(library)}`);
    }
  }
  await copy(dirname(dirname(await shell('readlink -f "$(command -v npm)"'))), 'usr/lib/npm');
  await symlink('../lib/npm/bin/npm-cli.js', join(root, 'usr/bin/npm'));

  // npm reaches the same registry as on this machine.
  const variables = ['PATH=/usr/bin', `npm_config_registry=${await shell('npm config get registry')}`];
  const certificates = environment['NODE_EXTRA_CA_CERTS'] ?? environment['NPM_EXTRA_CA_CERTS'] ?? '';
  if (existsSync(certificates)) {
    await copy(certificates, 'etc/certificates.pem');
    variables.push('npm_config_cafile=/etc/certificates.pem');
  }
  const container = await run(directory, ['buildah', 'from', 'scratch'], env);
  await run(directory, ['buildah', 'copy', container, root, '/'], env);
  await run(directory, ['buildah', 'config', ...variables.map((text) => `--env=${text}`), container], env);
  await run(directory, ['buildah', 'commit', '--rm', container, name], env);
}

/** Creates a container with only glibc, the C++ runtime and the programs of the archive's launcher, and returns its name. */
export async function createMinimalContainer(root: string, env: NodeJS.ProcessEnv): Promise<string> {
  const copy = (from: string, to: string) => cp(from, join(root, to), { dereference: true });
  const libraries = new Set<string>();
  for (const program of ['dirname', 'readlink', 'sh']) {
    const path = await run(root, ['sh', '-c', `command -v ${program}`]);
    await copy(path, `bin/${program}`);
    for (const library of (await run(root, ['ldd', path])).match(/\/\S+/g) ?? []) libraries.add(library);
  }
  const directory = dirname([...libraries].find((path) => path.endsWith('/libc.so.6')) ?? '');
  for (const name of ['dl.so.2', 'm.so.6', 'pthread.so.0', 'rt.so.1', 'gcc_s.so.1', 'stdc++.so.6']) {
    libraries.add(join(directory, `lib${name}`));
  }
  for (const library of libraries) await copy(library, library);
  const container = await run(root, ['buildah', 'from', 'scratch'], env);
  await run(root, ['buildah', 'copy', container, root, '/'], env);
  return container;
}
