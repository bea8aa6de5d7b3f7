/**
 * The program of the thread in lease-thread.ts. It is text, because a bundler neither copies a file that only a thread loads, nor
 * keeps a function free of its own helpers.
 */

/** The offsets in a row of the shared table, in bytes. The first two fields are 64-bit floats. */
export const layout = {
  /** Of a lease: its length. Of a job: the end of its timeout. Of a pop: when it was sent. 0 in a free row. */
  ms: 0,
  /** Of a job: the offset of its lease's row. Of a lease: -1. Of a pop: -2. */
  lease: 8,
  /** Of a lease: its ID, up to a zero byte. */
  id: 16,
  rowBytes: 128,
} as const;

/** A broker's address, with the headers that the client sends there. */
export interface Route {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** Each message replaces these parts of the thread's state. */
export interface ThreadState {
  readonly table?: SharedArrayBuffer;
  readonly tickMs?: number;
  readonly routes?: readonly Route[] | undefined;
  readonly heartbeat?: object | undefined;
  readonly isPinging?: false;
}

export type ThreadEvent =
  | { readonly type: 'ping' }
  | { readonly type: 'renewed'; readonly leaseId: string; readonly endsAtMs: number }
  | { readonly type: 'failed'; readonly error: string };

export const program = `
const { port, layout, clockOffsetMs, tokenFile, tlsFiles, heartbeatMs } = require('node:worker_threads').workerData;
const { readFileSync } = require('node:fs');
const now = () => Number(process.hrtime.bigint()) / 1e6 - clockOffsetMs;
const state = { routes: [] };
const renewAtMs = new Map();
// The leases that the broker has named, each with the time of that.
const unread = new Map();
const unreadLengthMs = 10000;
let heartbeatAtMs = 0;
let preferred = 0;
let timer;

function request({ url, headers }, path, body, timeoutMs) {
  return new Promise((resolve, reject) => {
    const isSecure = url.startsWith('https:');
    const options = { method: 'POST', headers: { ...headers, 'content-type': 'application/json' } };
    options.headers['accept-encoding'] = 'identity';
    options.signal = AbortSignal.timeout(Math.ceil(timeoutMs));
    if (tokenFile) options.headers.authorization = 'Bearer ' + readFileSync(tokenFile, 'utf8').trim();
    for (const [name, file] of isSecure ? tlsFiles : []) options[name] = readFileSync(file);
    const onResponse = (response) => {
      if (response.statusCode === 200) return resolve(require('node:stream/consumers').json(response));
      response.resume();
      reject(new Error('status ' + response.statusCode));
    };
    require(isSecure ? 'node:https' : 'node:http')
      .request(url + path, options, onResponse)
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

async function post(path, body, timeoutMs) {
  const { routes } = state;
  for (let tries = 1, index = preferred; ; tries++, index = (index + 1) % routes.length) {
    try {
      const result = await request(routes[index], path, body, timeoutMs);
      preferred = index;
      return result;
    } catch (error) {
      if (tries >= routes.length) throw new Error(routes[index].url + ': ' + (error.message || error.code));
    }
  }
}

async function renew(leaseId, lengthMs) {
  const sentAtMs = now();
  renewAtMs.set(leaseId, Infinity);
  try {
    const path = '/api/v1/lease/' + encodeURIComponent(leaseId) + '/extend';
    const seconds = Math.max(1, Math.round(lengthMs / 1000));
    const { success, leaseMs = seconds * 1000 } = await post(path, { seconds }, Math.min(5000, lengthMs / 4));
    if (!success) return void unread.delete(leaseId);
    renewAtMs.set(leaseId, sentAtMs + lengthMs / 3);
    port.postMessage({ type: 'renewed', leaseId, endsAtMs: sentAtMs + leaseMs });
  } catch (error) {
    renewAtMs.set(leaseId, 0);
    if (!state.hasFailed) port.postMessage({ type: 'failed', error: error.message });
    state.hasFailed = true;
  }
}

function readTable() {
  const bytes = Buffer.from(state.table);
  const numbers = new Float64Array(state.table);
  const leases = new Map();
  const timeouts = new Map();
  let askedAtMs = now();
  for (let row = 0; row < bytes.length; row += layout.rowBytes) {
    const [ms, lease] = [numbers[(row + layout.ms) / 8], numbers[(row + layout.lease) / 8]];
    if (ms === 0) continue;
    if (lease >= 0) timeouts.set(lease, Math.max(ms, timeouts.get(lease) ?? 0));
    else if (lease === -2) askedAtMs = Math.min(askedAtMs, ms);
    else leases.set(row, [bytes.toString('latin1', row + layout.id, row + layout.rowBytes).split('\\0')[0], ms]);
  }
  const latest = timeouts.size === 0 ? Infinity : Math.max(...timeouts.values());
  const kept = [...leases].filter(([row]) => now() < (timeouts.get(row) ?? latest)).map(([, lease]) => lease);
  return { askedAtMs, leases: new Map(kept), knownLeases: [...leases.values()].map(([leaseId]) => leaseId) };
}

function tick() {
  if (!state.isPinging) {
    Object.assign(state, { isPinging: true, hasFailed: false });
    heartbeatAtMs = 0;
    return port.postMessage({ type: 'ping' });
  }
  const { askedAtMs, leases, knownLeases } = readTable();
  for (const [leaseId, namedAtMs] of unread) if (namedAtMs < askedAtMs) unread.delete(leaseId);
  for (const leaseId of knownLeases) unread.delete(leaseId);
  for (const leaseId of leases.size > 0 ? unread.keys() : []) leases.set(leaseId, unreadLengthMs);
  for (const leaseId of renewAtMs.keys()) if (!leases.has(leaseId)) renewAtMs.delete(leaseId);
  for (const [leaseId, lengthMs] of leases) if (now() >= (renewAtMs.get(leaseId) ?? 0)) renew(leaseId, lengthMs);
  if (leases.size === 0 || !state.heartbeat || now() < heartbeatAtMs) return;
  heartbeatAtMs = now() + Math.min(heartbeatMs, 2 * state.tickMs);
  // The broker counts back from the heartbeat's arrival, which may take longer than the pop's. The process began at 0.
  const unreadMs = Math.ceil(now() - Math.max(0, askedAtMs - 1000));
  post('/api/v1/workers/heartbeat', { ...state.heartbeat, stopping: true, knownLeases, unreadMs }, heartbeatMs)
    .then(({ unreadLeases }) => unreadLeases.forEach((leaseId) => unread.set(leaseId, now())))
    .catch(() => {});
}

port.on('message', (change) => {
  Object.assign(state, change);
  if (change.tickMs === undefined) return;
  clearInterval(timer);
  timer = setInterval(tick, change.tickMs);
});`;
