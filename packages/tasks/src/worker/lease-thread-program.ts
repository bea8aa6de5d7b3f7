/** The program of the thread in lease-thread.ts. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { json } from 'node:stream/consumers';
import tls from 'node:tls';
import { workerData } from 'node:worker_threads';
import type { ExtendResult } from '@lanemq/protocol';
import { layout, type Route, type ThreadData, type ThreadEvent, type ThreadState } from './lease-table.ts';
import { machineMs } from './machine-clock.ts';

const { port, table, clockOffsetMs, tokenFile, tlsFiles, heartbeatMs } = workerData as ThreadData;
const now = (): number => machineMs() - clockOffsetMs;
const tell = (event: ThreadEvent): void => port.postMessage(event);

let state: ThreadState = {};
let isPinging = false;
let hasFailed = false;
let heartbeatAtMs = 0;
let preferredRoute = 0;
let timer: ReturnType<typeof setInterval> | undefined;
const renewAtMs = new Map<string, number>();
/** Pops that the worker will ignore, and whose cancellation is still to be sent. */
const uncancelled = new Set<string>();

port.on('message', (change: ThreadState) => {
  state = { ...state, ...change };
  isPinging = change.isPinging ?? isPinging;
  if (change.certificateAuthorities !== undefined) trust(change.certificateAuthorities);
  if (change.tickMs === undefined) return;
  clearInterval(timer);
  timer = setInterval(tick, change.tickMs);
});

/** An equal list is left alone: with `--use-openssl-ca`, it does not show all that is trusted. */
function trust(authorities: readonly string[]): void {
  if (String(authorities) !== String(tls.getCACertificates())) tls.setDefaultCACertificates(authorities);
}

function tick(): void {
  if (isPinging) {
    standIn();
    return;
  }
  isPinging = true;
  hasFailed = false;
  uncancelled.clear();
  tell({ type: 'ping' });
}

/** Does what the blocked event loop cannot. */
function standIn(): void {
  const leases = keptLeases();
  for (const leaseId of renewAtMs.keys()) if (!leases.has(leaseId)) renewAtMs.delete(leaseId);
  if (leases.size === 0) return;
  for (const [leaseId, lengthMs] of leases) if (now() >= (renewAtMs.get(leaseId) ?? 0)) void renew(leaseId, lengthMs);
  cancelPops();
  if (state.heartbeat === undefined || now() < heartbeatAtMs) return;
  heartbeatAtMs = now() + heartbeatMs;
  post('/api/v1/workers/heartbeat', state.heartbeat, heartbeatMs).catch(() => {});
}

function idAt(row: number): string {
  return Buffer.from(table, row + layout.id, layout.rowBytes - layout.id)
    .toString('latin1')
    .split('\0')[0];
}

/** The lengths of the leases that have a job within its timeout, by ID. One without a job is kept for as long as any other. */
function keptLeases(): Map<string, number> {
  const [numbers, integers] = [new Float64Array(table), new Int32Array(table)];
  const leases = new Map<number, [string, number]>();
  const timeouts = new Map<number, number>();
  for (let row = 0; row < table.byteLength; row += layout.rowBytes) {
    const [ms, lease] = [numbers[(row + layout.ms) / 8], integers[(row + layout.lease) / 4]];
    if (ms === 0) continue;
    if (lease >= 0) timeouts.set(lease, Math.max(ms, timeouts.get(lease) ?? 0));
    else leases.set(row, [idAt(row), ms]);
  }
  const latest = timeouts.size === 0 ? Number.POSITIVE_INFINITY : Math.max(...timeouts.values());
  return new Map([...leases].filter(([row]) => now() < (timeouts.get(row) ?? latest)).map(([, lease]) => lease));
}

function cancelPops(): void {
  const integers = new Int32Array(table);
  for (let row = 0; row < table.byteLength; row += layout.rowBytes) {
    const at = (row + layout.pop) / 4;
    const serial = Atomics.load(integers, at);
    if (serial === 0) continue;
    const popId = idAt(row);
    // It fails if the worker has read the response, and perhaps reused the row.
    if (Atomics.compareExchange(integers, at, serial, 0) === serial) uncancelled.add(popId);
  }
  for (const popId of uncancelled)
    post(`/api/v1/pops/${popId}/cancel`, {}, heartbeatMs).catch(() => uncancelled.add(popId));
  uncancelled.clear();
}

async function renew(leaseId: string, lengthMs: number): Promise<void> {
  const sentAtMs = now();
  renewAtMs.set(leaseId, Number.POSITIVE_INFINITY);
  try {
    const path = `/api/v1/lease/${encodeURIComponent(leaseId)}/extend`;
    const seconds = Math.max(1, Math.round(lengthMs / 1000));
    const result = await post(path, { seconds }, Math.min(5000, lengthMs / 4));
    const { success, leaseMs = seconds * 1000 } = result as ExtendResult;
    if (!success) return;
    renewAtMs.set(leaseId, sentAtMs + lengthMs / 3);
    tell({ type: 'renewed', leaseId, endsAtMs: sentAtMs + leaseMs });
  } catch (error) {
    renewAtMs.set(leaseId, 0);
    if (!hasFailed) tell({ type: 'failed', error: (error as Error).message });
    hasFailed = true;
  }
}

/** Tries each address once. */
async function post(path: string, body: object, timeoutMs: number): Promise<unknown> {
  const { routes = [] } = state;
  for (let tries = 1, index = preferredRoute; ; tries++, index = (index + 1) % routes.length) {
    try {
      const result = await postTo(routes[index], path, body, timeoutMs);
      preferredRoute = index;
      return result;
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException;
      if (tries >= routes.length) throw new Error(`${routes[index].url}: ${message || code}`);
    }
  }
}

async function postTo({ url, headers }: Route, path: string, body: object, timeoutMs: number): Promise<unknown> {
  const isSecure = url.startsWith('https:');
  const request = (isSecure ? https : http).request(url + path, {
    method: 'POST',
    headers: {
      ...headers,
      'content-type': 'application/json',
      'accept-encoding': 'identity',
      ...(tokenFile && { authorization: `Bearer ${readFileSync(tokenFile, 'utf8').trim()}` }),
    },
    signal: AbortSignal.timeout(Math.ceil(timeoutMs)),
    ...Object.fromEntries(isSecure ? tlsFiles.map(([option, file]) => [option, readFileSync(file as string)]) : []),
  });
  // An error after the response's head also ends its body.
  request.on('error', () => {}).end(JSON.stringify(body));
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  if (response.statusCode === 200) return await json(response);
  response.resume();
  throw new Error(`status ${response.statusCode}`);
}
