/** The `lanemq-worker` executable. */
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { details, flags, operand, runWorker, summary } from './command.ts';

const name = 'lanemq-worker';

function help(): string {
  const rows = [
    [`<${operand.name}>`, operand.meaning],
    ...flags.map(({ flag, value, meaning }) => [value === undefined ? flag : `${flag} <${value}>`, meaning]),
  ];
  const width = Math.max(...rows.map(([left]) => left.length)) + 2;
  const lines = rows.map(([left, meaning]) => `  ${left.padEnd(width)}${meaning}\n`);
  return `Usage: ${name} <${operand.name}> [options]\n\n${summary}\n${details}\n\n${lines.join('')}`;
}

/** Resolves with the exit code. */
async function main(): Promise<number> {
  const options = Object.fromEntries(
    flags.map(({ flag, value, repeats = false }) => [
      flag.slice(2),
      { type: value === undefined ? 'boolean' : 'string', multiple: repeats } as const,
    ]),
  );
  try {
    const { values, positionals } = parseArgs({
      options: { ...options, help: { type: 'boolean', short: 'h' } },
      allowPositionals: true,
    });
    if (values.help) {
      process.stdout.write(help());
      return 0;
    }
    if (positionals.length !== 1) throw new TypeError(`exactly one <${operand.name}> is required`);
    const given = new Map([[operand.name, positionals[0]]]);
    for (const [flag, value] of Object.entries<unknown>(values)) {
      if (value === '') throw new TypeError(`--${flag} needs a value`);
      given.set(`--${flag}`, value === true ? '' : [value].flat().join('\n'));
    }
    return (await runWorker([name], given)) === null ? 0 : 1;
  } catch (error) {
    process.stderr.write(`${name}: ${(error as Error).message}\nRun \`${name} --help\` for the options.\n`);
    return 2;
  }
}

// Without a last collection, Node can hang at the exit: https://github.com/nodejs/node/issues/54918
process.on('exit', () => {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
});
// The worker goes on when the reader of its output has gone.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});

// The application's open connections must not keep the process alive, but its output is written first.
void main().then((code) => process.stdout.write('', () => process.stderr.write('', () => process.exit(code))));
