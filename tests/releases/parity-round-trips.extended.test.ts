/**
 * Every object that the broker returns is accepted back wherever the latest release accepts it. Both builds run the scenario.
 * Each then gets its own objects back, in every request that acts on the thing that an object describes.
 */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { declaredOf, destructiveRoutes, keyOf } from '../support/declared-api.ts';
import { variablesOf } from '../support/fuzz/route-fuzzer.ts';
import { type Step, scenario } from '../support/fuzz/scenario.ts';
import { bind, routeOf } from '../support/parity/compare.ts';
import { brokerEnvironment, type Request, validRequest } from '../support/parity/requests.ts';
import { send } from '../support/parity/send.ts';
import { subjects } from '../support/parity/subjects.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

type Json = Record<string, unknown>;

interface Trip extends Request {
  /** The body without the returned object. */
  readonly plainBody: Buffer | undefined;
}

const removals = {
  kv: { op: 'delete', ns: '$plain', key: 'k' },
  locks: { op: 'release', name: '$plain', token: '#token' },
  timers: { op: 'cancel', queue: '$plain', timerKey: 't' },
};
/** The scenario has no such operations. */
const moreSteps: Step[] = [
  ...Object.entries(removals).map(([name, each]) => ({ line: `POST /api/v1/${name}`, body: { operations: [each] } })),
  { line: 'POST /api/v1/transaction', body: { kv: [removals.kv], timers: [removals.timers] } },
];

/** Each object in a value, with its path and a function that returns the value with another object in its place. */
function* objectsIn(
  value: unknown,
  path = '',
  rebuild = (part: unknown) => part,
): Generator<[string, Json, typeof rebuild]> {
  if (Array.isArray(value)) {
    for (const item of value) yield* objectsIn(item, `${path}[]`, (part) => rebuild([part]));
  } else if (typeof value === 'object' && value !== null) {
    yield [path, value as Json, rebuild];
    for (const [name, member] of Object.entries(value)) {
      if (/^(payload|data|value|headers|paths|components)$/.test(name)) continue;
      yield* objectsIn(member, `${path}.${name}`, (part) => rebuild({ ...value, [name]: part }));
    }
  }
}

/** The names in the path of a request, by parameter. */
function namesIn(route: string, target: string): Record<string, string> {
  const pattern = route.split(' ')[1].replace(/\*\*?/g, (stars) => (stars === '*' ? '([^/?]+)' : '([^?]+)'));
  const [, ...values] = new RegExp(pattern).exec(target);
  return Object.fromEntries(declaredOf(route).names.map((name, index) => [name, values[index]]));
}

/** The path of the request for the thing that the object describes. */
function targetOf(route: string, { target }: Request, object: Json, context: Json): string {
  const parameters = Object.entries(namesIn(route, target));
  const values = parameters.map(([name, own], index) => {
    const aliases = { group: ['consumerGroup', 'consumer_group'], messageId: ['id'], node: ['nodeId'] }[name] ?? [];
    const named = [name, `${name}Name`, `${name}_name`, ...aliases].map((field) => object[field]);
    const value = [...named, context[name]].find((each) => typeof each === 'string' && each !== '');
    // A row calls its own name `name`.
    const isOwnName = index === parameters.length - 1 || (name === 'group' && 'queueName' in object);
    return encodeURIComponent(String(value ?? (isOwnName ? object['name'] : undefined) ?? own));
  });
  const query = /\?.*/.exec(target)?.[0] ?? '';
  return route.split(' ')[1].replace(/\*\*?/g, () => values.shift()) + query;
}

/** Starts a build, and resolves with its port and with its round trips by label. */
async function roundTripsOf(t: TestContext, main: string) {
  const broker = await BrokerProcess.prepare({ env: brokerEnvironment });
  t.after(() => broker.dispose());
  broker.main = main;
  await broker.launch();
  const { port } = broker.client;
  const variables = variablesOf(0, false);
  variables['soon'] = variables['future'];
  const returned = new Map<string, { source: string; object: Json; context: Json }>();
  const requests = new Map<string, { route: string; place: string; request: Request; part: Json; rebuild }>();
  for (const step of [...scenario, ...moreSteps]) {
    const [route, request] = [routeOf(step), validRequest(step, variables)];
    const { status, headers, text } = await send(port, request);
    bind(step, text, variables);
    if (status < 300 && text !== '' && headers['content-type']?.includes('json')) {
      const context = {
        ...Object.fromEntries(new URLSearchParams(request.target.split('?')[1])),
        ...namesIn(route, request.target),
      };
      for (const [path, object] of [...objectsIn(JSON.parse(text))].reverse()) {
        const source = `${route} ${path.replace(/\.queue\d\b/, '.*')}`;
        // One object of each kind: the results of a batch differ by operation, and a dry run differs from the real one.
        const kind = ['op', 'type', 'dryRun'].flatMap((name) => (object[name] ? [` (${name} ${object[name]})`] : []));
        returned.set(source + kind.join(''), { source, object, context });
      }
    }
    if (request.method === 'GET' || typeof step.body === 'function') continue;
    for (const [path, part, rebuild] of objectsIn(JSON.parse(request.body?.toString() ?? '{}'))) {
      const place = `${route} ${path}`;
      const kind = part['op'] ?? part['type'];
      requests.set(kind ? `${place} (${kind})` : place, { route, place, request, part, rebuild });
    }
  }
  const trips = new Map<string, Trip>();
  for (const [to, { route, place, request, part, rebuild }] of requests) {
    const related = Object.values(subjects).filter(({ requests }) => requests.test(place));
    for (const [from, { source, object, context }] of returned) {
      if (source !== place && !related.some(({ objects }) => objects.test(source))) continue;
      const { op, type, status } = part;
      const present = Object.entries(object).filter(([name, value]) => value !== null || !(name in part));
      const body = rebuild({
        ...part,
        ...Object.fromEntries(present),
        ...(op && { op }),
        ...(type && { type }),
        ...(status && { status }),
      });
      const headers = { ...request.headers, 'content-type': 'application/json' };
      const target = targetOf(route, request, object, context);
      trips.set(`${to} ← ${from}`, {
        ...request,
        headers,
        target,
        body: Buffer.from(JSON.stringify(body)),
        plainBody: request.body,
      });
    }
  }
  return { port, trips };
}

/** Null unless the object causes an error. The Actionbase APIs also give 400 for the state of a table. */
async function refusalOf(port: number, trip: Trip): Promise<string | null> {
  const errorOf = async (body: Buffer | undefined) => {
    const { status, text } = await send(port, { ...trip, body });
    return status === 400 ? text.replace(/"timestamp":\d+,/, '') : null;
  };
  const error = await errorOf(trip.body);
  const mayBeOfState = error !== null && /^\/(graph|queue)\//.test(trip.target);
  return mayBeOfState && error === (await errorOf(trip.plainBody)) ? null : error;
}

it('accepts a returned object wherever the latest release does', async (t) => {
  const mains = [mainOf(await buildRelease(latestRelease)), brokerMain];
  const [released, current] = await Promise.all(mains.map((main) => roundTripsOf(t, main)));
  const refusals: string[] = [];
  const accepted: string[] = [];
  for (const [label, stored] of released.trips) {
    if ((await refusalOf(released.port, stored)) !== null) continue;
    accepted.push(label);
    // A program may also have kept the object that the release returned.
    const refusal =
      (await refusalOf(current.port, current.trips.get(label) ?? stored)) ?? (await refusalOf(current.port, stored));
    if (refusal !== null) refusals.push(`${label}: ${refusal}`);
  }
  t.diagnostic(`the release accepts ${accepted.length} of ${released.trips.size} round trips`);
  assert.ok(refusals.length === 0, `${refusals.length} are refused:\n${refusals.join('\n')}`);
  const tried = [...released.trips.keys()].map((label) => label.replace(/ \(.*?\)/g, '').split(' ← '));
  // The routes of jobs take selections, which no response contains. The release cannot truncate, reschedule a job, or pause for a consumer.
  const changes = destructiveRoutes
    .filter(
      ({ method, path }) =>
        method !== 'GET' && !/\/jobs\/|\/\*\/messages\/\*\/retry$|\/(truncate|reschedule|consumers\/pause)$/.test(path),
    )
    .map(keyOf);
  const untried = changes.filter((route) => !tried.some(([to]) => to.startsWith(`${route} `)));
  assert.deepEqual(untried, [], 'each destructive route needs a subject');
  const unused = Object.keys(subjects).filter((name) => !tried.some(([, from]) => subjects[name].objects.test(from)));
  assert.deepEqual(unused, []);
});
