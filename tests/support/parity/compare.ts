/** Sends the scenario to the released broker and to this build in lockstep, and lists how their responses differ. */
import { passed, until } from '../clock.ts';
import { routes } from '../fuzz/broker-modules.ts';
import { type Step, scenario, type Variables } from '../fuzz/scenario.ts';
import { type Correction, corrections, hasMembers, type Row } from './corrections.ts';
import { mask, measurements } from './masks.ts';
import { invalidRequests, type Request, validRequest } from './requests.ts';
import { type Response, send } from './send.ts';

export interface Round {
  /** Of the release, and of what is compared with it. */
  readonly ports: readonly [number, number];
  /** The first values of the scenario's variables. */
  readonly variables: Variables;
  /** Names of the invalid variants that precede each step. Some are accepted, so the steps of such a round may fail. */
  readonly variants?: RegExp | undefined;
  /** Whether rows and members may come in any order. */
  readonly ignoresOrder?: boolean;
  readonly alsoExpected?: readonly Correction[];
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

/** Long values are shown from a little before their first difference. */
function change(...values: unknown[]): string {
  const [was, now] = values.map((value) => JSON.stringify(value) ?? 'absent');
  const start = Math.max(0, was.split('').findIndex((char, i) => char !== now[i]) - 80);
  return `was ${was.slice(start, start + 240)}, now ${now.slice(start, start + 240)}`;
}

function* differences(was: unknown, now: unknown, path = ''): Generator<string> {
  if (!isObject(was) || !isObject(now) || Array.isArray(was) !== Array.isArray(now)) {
    if (was !== now) yield `${path}: ${change(was, now)}`;
    return;
  }
  const [before, after] = [Object.keys(was).filter((key) => key in now), Object.keys(now).filter((key) => key in was)];
  if (before.join() !== after.join()) yield `${path}: order was ${before}, now ${after}`;
  for (const key of Object.keys({ ...was, ...now })) yield* differences(was[key], now[key], `${path}/${key}`);
}

export function routeOf({ line }: Step): string | undefined {
  return routes
    .map(({ method, path }) => `${method} ${path}`)
    .find((route) => new RegExp(`^${route.replace('**', '.+').replaceAll('*', '[^/?]+')}(\\?|$)`).test(line));
}

/** Sets the variables that the step takes from its response. */
export function bind({ binds = {} }: Step, text: string, variables: Variables): void {
  for (const [name, member] of Object.entries(binds)) {
    variables[name] = new RegExp(`"${member}":"?([\\w.:-]{1,200})`).exec(text)?.[1] ?? '1';
  }
}

/** A redrive that still runs would race with the requests that follow, such as the one that cancels it. */
async function redrivesEnded(port: number, start: Request): Promise<void> {
  const list = { ...start, method: 'GET', body: undefined };
  await until(async () => !(await send(port, list)).text.includes('"state":"running"'), 'the end of the redrives');
}

/** This build's response without the rows that it must add. One that it lacks becomes a difference. */
async function withoutAddedRows(
  addedRows: Correction['addedRows'],
  port: number,
  request: Request,
  [was, now]: readonly Response[],
): Promise<Response> {
  if (was.status !== 200 || now.status !== 200) return now;
  const read = async (path: string) => JSON.parse((await send(port, { ...request, target: `/api/v1/${path}` })).text);
  const rows: Row[] = JSON.parse(now.text);
  for (const added of await addedRows(JSON.parse(was.text), read)) {
    const at = rows.findIndex((row) => hasMembers(row, added));
    if (at < 0) rows.push({ missing: added });
    else rows.splice(at, 1);
  }
  return { ...now, text: JSON.stringify(rows) };
}

/** Resolves with one text per request that differs, per valid step that is refused, and per route without a step. */
export async function compare({
  ports,
  variables: initial,
  variants,
  ignoresOrder = false,
  alsoExpected = [],
}: Round): Promise<string[]> {
  const findings: string[] = [];
  // A timer that fires would race with the requests that replace it.
  const variables = ports.map(() => ({ ...initial, soon: initial['future'] }));
  const sentVariants = new Set<string>();

  async function exchange(step: Step, requests: readonly Request[]): Promise<Response[]> {
    const [{ variant, method, target }] = requests;
    const label = [step.line, step.label && `(${step.label})`, variant && `[${variant}]`].filter(Boolean).join(' ');
    const expected = [...corrections, ...alsoExpected].filter(({ request }) => request.test(label));
    if (expected.some(({ accepts, addedRows }) => !accepts && !addedRows)) return [];
    const accepted = expected.map(({ accepts }) => accepts);
    // The two brokers can count a request in different minutes, so only one of them may have a sample.
    if (measurements.test(target)) accepted.push(/\/0: was (absent, |.*, now absent$)/);
    // A read may show background work that only one broker has finished. A run that has failed already waits little.
    const isRead = method === 'GET' && !/\/pop(\/queue|\?)/.test(target);
    for (let retries = isRead ? (findings.length === 0 ? 200 : 2) : 0; ; retries--) {
      const responses = await Promise.all(ports.map((port, side) => send(port, requests[side])));
      if (step.line === 'POST /api/v1/dlq/redrive' && responses.some(({ status }) => status < 300)) {
        await Promise.all(ports.map((port, side) => redrivesEnded(port, requests[side])));
      }
      const compared = [...responses];
      for (const { addedRows } of expected)
        if (addedRows) compared[1] = await withoutAddedRows(addedRows, ports[0], requests[0], compared);
      const [was, now] = compared.map((response) => mask(target, response, ignoresOrder));
      const found = [...differences(was, now)].filter((text) => !accepted.some((pattern) => pattern?.test(text)));
      if (found.length === 0) return responses;
      if (retries === 0) {
        findings.push([label, ...found].join('\n    '));
        return responses;
      }
      await passed(50);
    }
  }

  for (const step of scenario) {
    // The first step decides whether the queue is spread.
    if (variants && step !== scenario[0]) {
      const [released, current] = variables.map((values) => [...invalidRequests(step, values)]);
      for (const [i, request] of released.entries()) {
        const key = `${routeOf(step)} ${typeof step.body} ${request.variant}`;
        if (variants.test(request.variant) && !sentVariants.has(key)) await exchange(step, [request, current[i]]);
        sentVariants.add(key);
      }
    }
    const requests = variables.map((values) => validRequest(step, values));
    for (const [side, { status, text }] of (await exchange(step, requests)).entries()) {
      bind(step, text, variables[side]);
      const isAccepted = status === step.status || (status < 300 && !text.includes('"success":false'));
      const isForOperators = status === 403 && 'tenant' in initial;
      if (side === 0 && !variants && !isAccepted && !isForOperators)
        findings.push(`${step.line}\n    refused: ${status} ${text}`);
    }
  }
  const reached = new Set(scenario.map(routeOf));
  const unreached = routes.map(({ method, path }) => `${method} ${path}`).filter((route) => !reached.has(route));
  return [...findings, ...unreached.map((route) => `${route}\n    no step of the scenario reaches it`)];
}
