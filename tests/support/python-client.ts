/**
 * Python packages in virtual environments of their own, kept in the folder for temporary files between runs.
 * Needs Python and a package index; a test that does not get it says so and is skipped.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

const installTimeoutMs = 600_000;

export type PythonClient = { readonly python: string } | { readonly missing: string };

/** Queen MQ's client. Its framed pop needs `zstandard`, and it imports `typing_extensions` without declaring that. */
export const pythonClient = () => pythonWith(['queen-mq==2.6.0', 'zstandard', 'typing-extensions'], 'queen, zstandard');

/** Hypothesis is pinned too, because the requests of a deterministic run depend on its version. */
export const schemathesis = () => pythonWith(['schemathesis==4.32.5', 'hypothesis==6.179.0'], 'schemathesis');

/** For the guides of the outbox and of delivery. */
export const pythonForGuides = () =>
  pythonWith(['standardwebhooks==1.4.2', 'psycopg[binary]==3.3.11'], 'standardwebhooks, psycopg');

/** The dependencies of the Python SDK, for a test that runs it from its sources. */
export const pythonForSdk = () => pythonWith(['pydantic~=2.14', 'httptools'], 'pydantic, httptools');

/** The interpreter that has the packages, or why there is none. */
async function pythonWith(packages: readonly string[], modules: string): Promise<PythonClient> {
  const folder = join(tmpdir(), `lanemq-conformance-${packages[0].replace(/[=~]=/, '-')}`);
  const python = join(folder, 'bin', 'python');
  const isInstalled = join(folder, 'bin', 'activate');
  try {
    if (existsSync(isInstalled) && (await canImport(python, modules))) return { python };
    await rm(folder, { recursive: true, force: true });
    await run('python3', ['-m', 'venv', folder], { timeout: installTimeoutMs });
    await run(python, ['-m', 'pip', 'install', '--quiet', '--no-compile', '--disable-pip-version-check', ...packages], {
      timeout: installTimeoutMs,
    });
    return { python };
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    return { missing: text.trim().split('\n').slice(-1)[0] };
  }
}

async function canImport(python: string, modules: string): Promise<boolean> {
  return run(python, ['-c', `import ${modules}`]).then(
    () => true,
    () => false,
  );
}
