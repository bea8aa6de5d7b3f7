/** Declares the tests of the job model. docs/testing.md lists their variables. */
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { lazyV8 } from '../broker-process.ts';
import { generate, type History, shorten } from './generator.ts';
import { play } from './world.ts';

const { MODEL_SEEDS, MODEL_SHORTEN = '20', MODEL_TIMEOUT_MS = '45000', LANEMQ_TEST_SEED = '1' } = process.env;
const source = (name: string): string =>
  fileURLToPath(new URL(`../../../../tests/support/model/${name}`, import.meta.url));
/** An error starts with the rule that is broken. */
const ruleOf = (error: Error): string => error.message.split(/[:\n]/)[0];

export const scenarios: readonly (History & { readonly name: string })[] = JSON.parse(
  readFileSync(source('scenarios.json'), 'utf8'),
);
export const typescript = (): string[] => [
  process.execPath,
  ...lazyV8,
  fileURLToPath(new URL('./application.js', import.meta.url)),
];
export const inPython = (interpreter: string): string[] => [interpreter, source('application.py')];

/** Plays the generated histories with the numbers from `from` up to `to`. */
export function testSeeds(command: () => readonly string[], from: number, to: number): void {
  const [first, end] = MODEL_SEEDS?.split(':').map(Number) ?? [from, to].map((n) => n + Number(LANEMQ_TEST_SEED));
  for (let seed = first; seed < end; seed++) {
    it(`jobs keep their promises in the history of seed ${seed}`, async () => {
      const history = await generate(seed);
      try {
        await play(history, { command: command(), timeoutMs: Number(MODEL_TIMEOUT_MS) });
      } catch (thrown) {
        const error = thrown as Error;
        const fails = (shorter: History): Promise<boolean> =>
          play(shorter, { command: command(), timeoutMs: 4000 }).then(
            () => false,
            (other) => ruleOf(other) === ruleOf(error),
          );
        const shortest = await shorten(history, fails, Number(MODEL_SHORTEN));
        throw new Error(`seed ${seed}: ${error.message}\n${JSON.stringify(shortest)}`, { cause: error });
      }
    });
  }
}

/** Plays the shortened histories that have shown a fault. */
export function testScenarios(command: () => readonly string[]): void {
  for (const { name, ...history } of MODEL_SEEDS ? [] : scenarios) {
    it(name, () => play(history, { command: command(), timeoutMs: Number(MODEL_TIMEOUT_MS) }));
  }
}
