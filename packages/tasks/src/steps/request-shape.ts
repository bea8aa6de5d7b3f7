/**
 * The errors of HTTP clients hold their requests, with credentials and payloads. Tasks test and log them, as in
 * `error.config?.data.length`, so the copy of a request has the same members. Only the ID, method and URL keep their values.
 */

export const requestField = /^(req|request|config|options)$/;
const keptField = /^(method|url|baseURL|host|path|timeout)$/;
/** An agent names its pools after their TLS keys. */
const plainKey = /^[\w-]{1,30}$/;
const membersMax = 300;
const redacted = '[redacted]';
const method = '[function]';

export const withoutCredentials = (url: unknown): string =>
  String(url)
    .replace(/(?<=\/\/)[^/]*@|\?.*/g, '')
    .slice(0, 2000);

/** A task may take a query, a form or `Bearer TOKEN` apart, so the copy has the same parts. */
function redactedText(text: string): string {
  const pairs = [...text.slice(0, 2000).matchAll(/(?:^|&)([\w.%[\]-]{1,30})=(?![=&]|$)/g)];
  if (pairs.length > 0) return pairs.map(([, name]) => `${name}=${redacted}`).join('&');
  return text.includes(' ') ? `${redacted} ${redacted}` : text && redacted;
}

function redactedUrl(url: unknown): string {
  const [, query] = String(url).split('?');
  return withoutCredentials(url) + (query ? `?${redactedText(query)}` : '');
}

export const isRequest = (key: string, value: unknown): value is object =>
  typeof value === 'object' && value !== null && (key.startsWith('req') || 'url' in value || 'method' in value);

export const hide = (owner: object, key: PropertyKey, value: unknown): boolean =>
  Reflect.defineProperty(owner, key, { value, configurable: true, writable: true });

export function publicKeys(prototype: object | null): string[] {
  if (prototype === null || prototype === Object.prototype) return [];
  const keys = Object.getOwnPropertyNames(prototype).filter((key) => !/^(_|constructor$|toString$|valueOf$)/.test(key));
  return [...keys, ...publicKeys(Object.getPrototypeOf(prototype))];
}

export function requestShape(request: object, isBody = false): object {
  const shape = Array.isArray(request) ? [] : {};
  const todo: [original: object, copy: object, key: string][] = [];
  const add = (original: object, copy: object, inherits: boolean): object => {
    const keys = [...Object.keys(original), ...(inherits ? publicKeys(Object.getPrototypeOf(original)) : [])];
    for (const key of keys) if (plainKey.test(key) && todo.length < membersMax) todo.push([original, copy, key]);
    return copy;
  };
  const shapeOf = (value: unknown, key: string): unknown => {
    if (typeof value === 'function') return method;
    if (typeof value === 'number' || typeof value === 'bigint') return 0;
    if (typeof value === 'string') return redactedText(value);
    if (ArrayBuffer.isView(value)) return redacted;
    // A getter may have started it, and an unhandled rejection would end the worker.
    if (value instanceof Promise) value.catch(() => {});
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return add(value, [], false);
    return add(value, {}, value instanceof Date || /^(headers|data|body|params|searchParams)$/.test(key));
  };
  add(request, shape, !isBody);
  for (const [original, copy, key] of todo) {
    try {
      const value = Reflect.get(original, key);
      const isTop = copy === shape && !isBody;
      if (isTop && value && keptField.test(key))
        Reflect.set(copy, key, typeof value === 'number' ? value : redactedUrl(value));
      else if (isTop && key === 'id' && /^(number|string)$/.test(typeof value)) Reflect.set(copy, key, value);
      else Reflect.set(copy, key, shapeOf(value, key));
      if (isTop && typeof value === 'string' && /^[[{]/.test(value))
        Reflect.set(copy, key, JSON.stringify(requestShape(JSON.parse(value), true)));
    } catch {
      // A getter has thrown, or the body is not JSON.
    }
  }
  return shape;
}

/** No member is enumerable, so a client that is handed the copy finds no request to send. */
export function restoredRequest(shape: unknown): unknown {
  if (shape === method) return () => redacted;
  if (typeof shape !== 'object' || shape === null) return shape;
  const request = Array.isArray(shape) ? [] : {};
  for (const [key, member] of Object.entries(shape)) hide(request, key, restoredRequest(member));
  return request;
}
