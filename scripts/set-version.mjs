/** Copies the version of the root package to the workspaces, and to the dependencies on them. Run by `npm version`. */
import { readFileSync, writeFileSync } from 'node:fs';

const { version, workspaces } = JSON.parse(readFileSync('package.json', 'utf8'));

for (const folder of ['.', ...workspaces]) {
  const path = `${folder}/package.json`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(/(?<="(version|@lanemq\/\w+)": ")[^"]+/g, version));
}
