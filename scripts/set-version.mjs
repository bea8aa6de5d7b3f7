/** Copies the version of the root package to the workspaces, the dependencies on them and the Python SDK. Run by `npm version`. */
import { readFileSync, writeFileSync } from 'node:fs';

const { version, workspaces } = JSON.parse(readFileSync('package.json', 'utf8'));

for (const folder of ['.', ...workspaces]) {
  const path = `${folder}/package.json`;
  const manifest = JSON.parse(readFileSync(path, 'utf8'));
  manifest.version = version;
  for (const dependencies of [manifest.dependencies ?? {}, manifest.devDependencies ?? {}]) {
    for (const name of Object.keys(dependencies)) if (name.startsWith('@lanemq/')) dependencies[name] = version;
  }
  writeFileSync(path, `${JSON.stringify(manifest, null, 2)}\n`);
}

const project = 'packages/python/pyproject.toml';
writeFileSync(project, readFileSync(project, 'utf8').replace(/^version = ".*"$/m, `version = "${version}"`));
