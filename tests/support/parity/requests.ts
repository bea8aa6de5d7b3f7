/** The requests that two builds are compared on: a step of the scenario, and invalid variants of it. */
import { createHmac } from 'node:crypto';
import { binaryForms } from '@lanemq/protocol';
import { bodyOf, fill, type Step, type Variables } from '../fuzz/scenario.ts';

export interface Request {
  /** How it differs from its step; empty for the step itself. */
  readonly variant: string;
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
}

const secret = 'parity-'.repeat(6);

/** Variables of a broker that accepts these requests. */
export const brokerEnvironment = {
  LANEMQ_AUTH: 'tokens',
  LANEMQ_JWT_SECRET: secret,
  LANEMQ_TRUST_TENANT_HEADER: 'true',
};

function bearer(role: string): { authorization: string } {
  const text = [{ alg: 'HS256' }, { sub: role, role, exp: 2 ** 33 }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  return { authorization: `Bearer ${text}.${createHmac('sha256', secret).update(text).digest('base64url')}` };
}

export const admin = bearer('admin');

/** The variable `tenant`, if set, names the tenant. */
export function validRequest(step: Step, variables: Variables): Request {
  const [method, target] = fill(step.line, variables).split(' ');
  const body = bodyOf(step, variables);
  const tenant = variables['tenant'] ? { 'x-queen-tenant': variables['tenant'] } : {};
  const type = body && { 'content-type': body.includes('QPB1') ? binaryForms.push : 'application/json' };
  return { variant: '', method, target, headers: { ...admin, ...tenant, ...type }, body };
}

/** Copies of a JSON value in which one member has another type, each with the member's path. */
function* mistyped(value: unknown, path = ''): Generator<[string, unknown]> {
  if (typeof value !== 'object' || value === null) return;
  for (const [key, member] of Object.entries(value).slice(0, Array.isArray(value) ? 1 : undefined)) {
    if (key === 'payload') continue;
    const at = `${path}/${key}`;
    for (const [where, changed] of [[at, typeof member === 'string' ? [] : 'x'] as const, ...mistyped(member, at)]) {
      yield [where, Object.assign(Array.isArray(value) ? [...value] : { ...value }, { [key]: changed })];
    }
  }
}

/**
 * Variants that get past authentication and the route table, so their response may depend on the shards. An oversized body
 * is left out: the limit that its 413 names depends on which thread the kernel gives the connection to.
 */
export const routedVariants = /^(?!method|too large|bad signature|.* token$)/;

/** The variants have the same names and order whatever the variables are. */
export function* invalidRequests(step: Step, variables: Variables): Generator<Request> {
  const valid = validRequest(step, variables);
  const { authorization, ...anonymous } = valid.headers;
  const [path, query] = valid.target.split('?');

  yield { ...valid, variant: 'no token', headers: anonymous };
  yield { ...valid, variant: 'bad signature', headers: { ...anonymous, authorization: `${authorization}A` } };
  for (const role of ['read-only', 'write-only', 'read-write']) {
    yield { ...valid, variant: `${role} token`, headers: { ...anonymous, ...bearer(role) } };
  }
  yield { ...valid, variant: 'method PATCH', method: 'PATCH' };

  // The excluded routes would create the queue, and later variants would find it.
  const missing = validRequest(step, { ...variables, queue: 'missing', plain: 'missing', group: 'missing' });
  if (
    /\$(queue|plain|group)/.test(step.line + JSON.stringify(step.body)) &&
    !/push|configure|pop|transaction|replay|timers$/.test(path)
  ) {
    yield { ...missing, variant: 'unknown names' };
  }
  if (path !== step.line.split(/[ ?]/)[1]) {
    yield { ...valid, variant: 'bad escape', target: fill(step.line.replace(/\$\w+/, '%ff'), variables).split(' ')[1] };
  }

  yield { ...valid, variant: 'unknown parameter', target: `${valid.target}${query ? '&' : '?'}limti=1` };
  for (const name of new URLSearchParams(query).keys()) {
    const changed = new URLSearchParams(query);
    changed.set(name, '-1x');
    // An invalid timeout falls back to the default, which is long.
    if (name !== 'timeout') yield { ...valid, variant: `invalid ?${name}`, target: `${path}?${changed}` };
  }

  if (valid.body === undefined) return;
  yield { ...valid, variant: 'too large', headers: { ...valid.headers, 'content-length': `${2 ** 31}` } };
  yield { ...valid, variant: 'truncated body', body: valid.body.subarray(0, -1) };
  if (typeof step.body === 'function') return;
  for (const text of ['', '[]', '{}']) yield { ...valid, variant: `body '${text}'`, body: Buffer.from(text) };
  const json = JSON.parse(valid.body.toString());
  yield { ...valid, variant: 'unknown member', body: Buffer.from(JSON.stringify({ ...json, limti: 1 })) };
  for (const [where, changed] of mistyped(json)) {
    yield { ...valid, variant: `mistyped ${where}`, body: Buffer.from(JSON.stringify(changed)) };
  }
}
