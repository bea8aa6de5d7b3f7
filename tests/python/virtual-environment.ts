/** Installs the Python SDK and its development tools. Needs PyPI. */
import { join } from 'node:path';
import { lazyV8, slow } from '../support/broker-process.ts';
import { checkout, environment, run } from '../support/sandbox.ts';

export const sdk = join(checkout, 'packages/python');

/** How the Python tests start brokers and TypeScript workers. */
const command = [process.execPath, ...lazyV8, join(checkout, 'bin/lanemq.js')];

/** Runs `python -m` with these arguments. */
export type Python = (cwd: string, ...args: string[]) => Promise<string>;

export async function installSdk(home: string): Promise<Python> {
  // Bytecode stays out of the checkout. Without any, each worker would compile its libraries again.
  const python: Python = (cwd, ...args) =>
    run(cwd, [join(home, 'bin/python'), '-m', ...args], {
      ...environment,
      LANEMQ_COMMAND: command.map((word) => JSON.stringify(word)).join(' '),
      SOAK: slow ? '1' : '',
      PYTHONDONTWRITEBYTECODE: undefined,
      PYTHONPYCACHEPREFIX: join(home, 'bytecode'),
    });
  await run(sdk, ['python3', '-m', 'venv', home]);
  await python(sdk, 'pip', 'install', '--quiet', 'uv');
  await python(sdk, 'uv', 'pip', 'install', '--quiet', sdk, '-r', 'pyproject.toml', '--group', 'dev', 'hatchling');
  return python;
}
