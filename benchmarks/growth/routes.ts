/** The workloads of the HTTP API: the fuzzer's valid request for every route, sent to a broker that has much of everything. */
import { binaryForms } from '@lanemq/protocol';
import { loadRoutes, loadScenario } from './built.ts';
import { type Fixtures, type Growth, inTurn } from './workload.ts';

export const routeSize = 1000;

/** Requests whose work is all the data that they name. The others are constant. */
const linearRequests = [
  // Totals and rankings of all queues, groups or partitions.
  /^GET \/(metrics|api\/v1\/(analytics|status|consumer-groups|consumers|lanes|find))/,
  /^GET \S+\/resources\/(partitions|overview|namespaces|tasks|tenant|queues(\/[^/]+(\/depth|\/sizes)?)?(\?|$))/,
  // The first of these builds an index or a backfill, or places a group in every partition.
  /\/jobs\b|\/configure$|\/seek$|\/subscription$|pop\/queue\/[^/]+\?.*subscription/,
  // It streams the whole partition.
  /\/events\?from=0$/,
  // Changes of a whole queue or group.
  /\/dlq\/redrive$|^DELETE \/api\/v1\/(dlq\?|consumer-groups|resources\/queues\/[^/]+$)/,
];

export const growthOf = (line: string): Growth =>
  linearRequests.some((pattern) => pattern.test(line)) ? 'linear' : 'constant';

/** Each request, with its row in the route table. */
export async function routeSteps(): Promise<{ readonly route: string; readonly line: string }[]> {
  const [{ routes }, { scenario }] = await Promise.all([loadRoutes(), loadScenario()]);
  const rows = routes.map(({ method, path }) => `${method} ${path}`);
  const patterns = rows.map(
    (row) => new RegExp(`^${row.replace(/\*\*?/g, (stars) => (stars === '*' ? '[^/?]+' : '[^?]+'))}(\\?|$)`),
  );
  return scenario.map(({ line }) => ({ line, route: rows[patterns.findIndex((pattern) => pattern.test(line))] }));
}

/** Fills the queues and namespaces that the requests name, and sends each through `measure`. */
export async function sendAll(
  data: Fixtures,
  measure: (send: () => Promise<void>) => Promise<number>,
): Promise<number[]> {
  const { scenario, fill, bodyOf } = await loadScenario();
  const { client, name } = data;
  const [plain, accounts] = [client.queue(`${name}plain`), client.queue(`${name}-accounts`)];
  await accounts.configure({ accountSeparator: ':' });
  await data.deadLetters();
  await data.messages('deep');
  await data.messages('wide', { delayMs: 3_600_000, transactionId: undefined });
  await inTurn([accounts, client.queue(`${name}-source`)], (queue) => data.messages('wide', {}, queue));
  await Promise.all([data.keys(`${name}plain`), data.timers(plain), data.locks(), data.queues()]);
  const time = (offsetMs: number): string => new Date(Date.now() + offsetMs).toISOString();
  const variables: Record<string, string> = {
    ...{ queue: name, plain: `${name}plain`, group: `${name}group`, spread: 'false' },
    ...{ uuid: crypto.randomUUID(), past: time(-3_600_000), soon: time(600_000), future: time(3_600_000) },
  };
  const results: number[] = [];
  for (const step of scenario) {
    const [method, target] = fill(step.line, variables).split(' ');
    const body = bodyOf(step, variables);
    const headers = body?.includes('QPB1') ? { 'content-type': binaryForms.push } : {};
    const result = await measure(async () => {
      const response = await fetch(data.url + target, { method, headers, body: body ? new Uint8Array(body) : null });
      if (response.headers.get('content-type')?.startsWith('text/event-stream')) return await response.body?.cancel();
      const text = await response.text();
      if (!response.ok && response.status !== step.status) throw new Error(`${step.line}: ${response.status} ${text}`);
      for (const [variable, member] of Object.entries(step.binds ?? {})) {
        variables[variable] = new RegExp(`"${member}":"?([\\w.:-]{1,200})`).exec(text)?.[1] ?? '1';
      }
    });
    results.push(result);
  }
  return results;
}
