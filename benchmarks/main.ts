/**
 * `npm run bench`: puts a broker process under load from this process, prints tables, and writes JSON.
 * docs/benchmarks.md describes the cases; benchmarks/README.md says how to repeat a figure.
 */
import { writeFileSync } from 'node:fs';
import { cases } from './cases.ts';
import { type BenchOptions, parseBenchOptions, usage } from './options.ts';
import { probeDisk } from './support/disk-probe.ts';
import { machineFacts } from './support/machine.ts';
import { type CaseFigures, caseText } from './support/report.ts';

async function main(options: BenchOptions): Promise<void> {
  const machine = machineFacts();
  const disk = probeDisk(options.folder);
  print(
    `${machine.cpu}, ${machine.cores} cores, ${machine.memoryGb} GB; Linux ${machine.kernel}; Node ${machine.node}`,
  );
  print(`commit ${machine.commit}, ${machine.date}`);
  print(`disk: 64 KiB write + fdatasync p50 ${disk.p50Ms.toFixed(2)} ms, p99 ${disk.p99Ms.toFixed(2)} ms`);
  print(`repeat: npm run bench -- ${process.argv.slice(2).join(' ')}`);
  const figures: CaseFigures[] = [];
  for (const id of options.cases) {
    const chosen = cases.find((candidate) => candidate.name === id || candidate.id === id);
    if (chosen === undefined) throw new Error(`there is no case "${id}"`);
    const result = { ...(await chosen.run(options)), name: chosen.name };
    figures.push(result);
    print(`\n${caseText(result)}`);
  }
  if (options.jsonFile !== null) {
    const run = { machine, disk, options, cases: figures };
    writeFileSync(options.jsonFile, `${JSON.stringify(run, null, 2)}\n`);
  }
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

/** Errors in the options are shown as their text alone; other errors are thrown with their stack. */
function optionsOrExit(): BenchOptions | null {
  try {
    return parseBenchOptions(
      process.argv.slice(2),
      cases.flatMap(({ name, id }) => [name, id]),
    );
  } catch (error) {
    process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
    return process.exit(2);
  }
}

const options = optionsOrExit();
if (options === null)
  print(
    usage(cases.map(({ name, id, summary }) => `  ${(id === name ? name : `${name}, ${id}`).padEnd(23)}${summary}`)),
  );
else {
  try {
    await main(options);
  } catch (error) {
    process.stderr.write(`bench: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`);
    // Also ends a broker that is still running, and connections with open requests.
    process.exit(1);
  }
}
