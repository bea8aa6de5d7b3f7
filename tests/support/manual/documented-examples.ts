/**
 * Turns the examples in the client's doc comments into a program. Each example becomes a function. Before them stand the
 * declarations that they assume (a client, an abort signal, helpers), after them the code that runs them in turn.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface DocumentedExample {
  /** File and line of the example. */
  readonly place: string;
  readonly code: string;
}

/** Every `@example` of the sources in a folder. */
export function documentedExamples(folder: string): DocumentedExample[] {
  const examples: DocumentedExample[] = [];
  for (const name of readdirSync(folder, { encoding: 'utf8', recursive: true }).filter((file) =>
    file.endsWith('.ts'),
  )) {
    const text = readFileSync(join(folder, name), 'utf8');
    for (const match of text.matchAll(/@example\n([\s\S]*?)(?=\n\s*\*\/|\n\s*\* @)/g)) {
      const code = match[1].replace(/^ *\* ?/gm, '');
      examples.push({ place: `${name}:${text.slice(0, match.index).split('\n').length}`, code });
    }
  }
  return examples;
}

/** Public methods and getters of exported classes whose doc comment has no `@example`, by file and name. */
export function membersWithoutExample(folder: string): string[] {
  const found: string[] = [];
  const exported = /export \{([^}]*)\} from '\.\/([\w-]+)\.ts';/g;
  for (const [, names, file] of readFileSync(join(folder, 'mod.ts'), 'utf8').matchAll(exported)) {
    const text = readFileSync(join(folder, `${file}.ts`), 'utf8');
    for (const name of names.matchAll(/\b(?<!type )([A-Z]\w*)/g)) {
      const body = new RegExp(`export (?:abstract )?class ${name[1]}\\b[\\s\\S]*?\\n\\}`).exec(text)?.[0] ?? '';
      const member = /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n {2}(?:override |async |get )*(\w+)[<(]/g;
      for (const [, doc, called] of body.matchAll(member)) {
        if (!/@example|@internal/.test(doc) && called !== 'constructor') found.push(`${file}.ts: ${name[1]}.${called}`);
      }
    }
  }
  return found;
}

/** Declarations that the examples assume. `client` is connected to the test's broker. */
const prelude = `import { subscribe } from 'node:diagnostics_channel';
import {
  hasPassed, LaneClient, LaneError, newTransactionId, Queen, RetryLater, slidingWindowGate, type StandardSchema, Stream, tokenBucketGate, TransactionError,
} from '@lanemq/client';
import { OperatorClient } from '@lanemq/client/operator';

interface Order { readonly orderId: number }
const url = process.env['LANEMQ_URL'] ?? '';
const charge = async (..._facts: readonly unknown[]): Promise<void> => {};
const pageSomebody = (_text: string): void => {};
const orderSchema: StandardSchema<Order> = {
  '~standard': { version: 1, vendor: 'example', validate: (value) => ({ value: value as Order }) },
};
const console = { log: (...values: readonly unknown[]): void => void values };
`;

/**
 * A program that runs all examples, each with a new client. The client is closed soon after a consumer's first poll,
 * which ends the consumer. The program prints the place of each example that finished.
 */
export function programOf(examples: readonly DocumentedExample[]): string {
  const functions = examples.map(({ place, code }, index) => {
    const isWhole = /const client = /.test(code);
    const body = code.replaceAll(`'http://127.0.0.1:6632'`, 'url');
    return `// ${place}
async function example${index}(given: LaneClient, lane: string): Promise<void> {
  ${isWhole ? '' : 'const client = given;'}
  const { signal } = new AbortController();
  const [message] = await given.queue<Order>('orders').partition(lane).group('examples').batch(1).pop();
  {
${body.replaceAll(/^/gm, '    ')}
  }
}
`;
  });
  const runs = examples.map(
    ({ place, code }, index) =>
      `  [${JSON.stringify(place)}, example${index}, ${/\.(consume|messages)\(/.test(code)}],`,
  );
  return `${prelude}
${functions.join('\n')}
const examples: readonly [string, (client: LaneClient, lane: string) => Promise<void>, boolean][] = [
${runs.join('\n')}
];
let onPoll = (): void => {};
subscribe('undici:request:create', (event) => {
  if (/tellLease|poll/.test((event as { request: { path: string } }).request.path)) onPoll();
});
for (const [place, run, consumes] of examples) {
  const client = new LaneClient(url);
  const entries = Array.from({ length: 3 }, (_, orderId) => ({ value: { orderId } }));
  // Something for every group, in a lane that no example before has under lease.
  for (const group of ['billing', 'examples']) {
    await client.queue('orders').group(group).subscriptionMode('all').wait(false).pop();
  }
  for (const lane of ['customer-42', place]) await client.queue<Order>('orders').partition(lane).pushMany(entries);
  // Examples use this key in different partitions, and a pending timer keeps its key from the others.
  await client.timers.cancel(client.queue('reminders'), 'order-9137');
  onPoll = () => void (consumes && setTimeout(() => void client.close(), 50));
  await run(client, place).catch((error: unknown) => {
    // The test's broker has no cluster whose brokers could change places.
    if (!(error instanceof LaneError && error.message.includes('standalone'))) throw error;
  });
  await client.close();
  process.stdout.write(\`\${place}\\n\`);
}
`;
}
