/** Calls a DBOS workflow directly, without a queue. DBOS is in the working directory; an argument sets its pool size. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { measureSteps, stepsPerJob, url } from './load.ts';

type Workflow = (number: number) => Promise<number>;

interface Dbos {
  setConfig(config: object): void;
  registerWorkflow(workflow: Workflow, config: { name: string }): Workflow;
  runStep(step: () => Promise<number>, config: { name: string }): Promise<number>;
  launch(): Promise<void>;
  shutdown(): Promise<void>;
}

const dbos: Dbos = createRequire(resolve('package.json'))('@dbos-inc/dbos-sdk').DBOS;

const count = dbos.registerWorkflow(
  async (number) => {
    let value = number;
    for (let index = 0; index < stepsPerJob; index++) {
      value = await dbos.runStep(async () => value + 1, { name: `step-${index}` });
    }
    return value;
  },
  { name: 'count' },
);

const pool = process.argv.length > 2 ? { systemDatabasePoolSize: Number(process.argv[2]) } : {};
dbos.setConfig({ name: 'bench', systemDatabaseUrl: url, logLevel: 'error', ...pool });
await dbos.launch();
await measureSteps(count);
await dbos.shutdown();
