/** Modules that this project cannot import: the internals of packages, and the support of the tests, which import the benchmarks. */
import type * as Routes from '../../packages/broker/src/app/routes.ts';

type Variables = Record<string, string>;

interface Step {
  readonly line: string;
  readonly binds?: Variables;
  readonly status?: number;
}

interface Scenario {
  readonly scenario: readonly Step[];
  fill(text: string, variables: Variables): string;
  bodyOf(step: Step, variables: Variables): Buffer | undefined;
}

interface Cli {
  run(args: readonly string[], environment: object, terminal: object, tools: object): Promise<number>;
}

const load = (path: string) => import(new URL(`../../../${path}.js`, import.meta.url).href);

export const loadRoutes = (): Promise<typeof Routes> => load('packages/broker/dist/src/app/routes');
export const loadCommands = (): Promise<{ commands: readonly { name: string }[] }> =>
  load('packages/broker/dist/src/cli/commands');
export const loadCli = (): Promise<Cli> => load('packages/broker/dist/src/cli/run');
export const loadScenario = (): Promise<Scenario> => load('dist/tests/support/fuzz/scenario');
/** By class and method. The second element names the result of an asynchronous call. */
export const loadSignatures = (): Promise<Record<string, Record<string, readonly unknown[]>>> =>
  load('packages/client/dist/arguments/signatures');
