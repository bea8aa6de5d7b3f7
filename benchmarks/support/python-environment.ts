/** A virtual environment for the programs in `benchmarks/python`. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const programs = join(root, 'benchmarks/python');

export const pythonVariables = { PYTHONPATH: programs, PYTHONDONTWRITEBYTECODE: '1' };

/** Installs the SDK and the packages in the file `requirements`, and returns the interpreter. */
export function installPython(folder: string, requirements: string | null = 'requirements.txt'): string {
  const interpreter = join(folder, 'venv/bin/python');
  execFileSync('python3', ['-m', 'venv', join(folder, 'venv')]);
  const packages = [
    join(root, 'packages/python'),
    ...(requirements === null ? [] : ['--requirement', join(programs, requirements)]),
  ];
  execFileSync(interpreter, ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', ...packages]);
  return interpreter;
}
