/** Finds the programs of this package that run in processes of their own. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const programs = ['./child.js', './test-broker.js'] as const;

/** @throws if a bundler has moved this code away from the package's files. */
export function programPath(program: (typeof programs)[number]): string {
  // A path in the package's CommonJS form, and undefined in many bundles.
  const own = String(import.meta.url);
  const directory = dirname(own.startsWith('file:') ? fileURLToPath(own) : own);
  if (programs.every((file) => existsSync(join(directory, file)))) return join(directory, program);
  throw new Error(
    "runIn: 'process' and the test broker start a program of LaneMQ, which is not in your bundle: mark lanemq and @lanemq/tasks as external in the bundler",
  );
}
