/** Finds a parameter or field that was meant to narrow a change, on a route that would ignore it and change everything. */
import type { Route } from './call.ts';
import { announcedBytes, unwantedBytesMax } from './exchange/broker-request.ts';
import type { ClientRequest } from './exchange/client-request.ts';

const scopeName = /^(partition|lane|queue|(consumer)?group|dryrun)(name|id)?s?$/;
/** A deletion waits no longer than this for its body. */
const bodyWaitMs = 1000;
const uncheckedBody =
  'nothing was changed: this route reads no body, and the one sent was too late or too long to check';

function isScope(name: string): boolean {
  return scopeName.test(name.toLowerCase().replace(/[-_]/g, ''));
}

/** The reason to refuse the request; null if there is none. */
export function ignoredScope({ audit, method, scopes = [] }: Route, query: string): string | null {
  if (query === '' || audit === 'reading' || (audit === 'traffic' && method !== 'DELETE')) return null;
  for (const [name, value] of new URLSearchParams(query)) {
    if (!isScope(name)) continue;
    if (!scopes.includes(name)) {
      const known = scopes.length === 0 ? '' : ` (it has ${scopes.join(', ')})`;
      return `nothing was changed: this route has no query parameter ${name}${known}`;
    }
    if (value === '' && (name === 'partition' || name === 'consumerGroup')) return emptyScope(name);
  }
  return null;
}

export function emptyScope(name: string): string {
  return `nothing was changed: ${name} is empty. To mean all, omit it`;
}

/** Checks the body of a deletion that takes none, and resolves like `ignoredScope`. Null if there is nothing to check. */
export function ignoredBodyScope(route: Route, request: ClientRequest): Promise<string | null> | string | null {
  const { incoming, wholeBody, url = '' } = request;
  if (route.method !== 'DELETE' || route.takesBody || request.awaitsContinue) return null;
  if (announcedBytes(request) === 0) return null;
  if (incoming === null) return wholeBody === null ? null : bodyRefusal([wholeBody], url);
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    const timer = setTimeout(resolve, bodyWaitMs, uncheckedBody).unref();
    let bytes = 0;
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes <= unwantedBytesMax) chunks.push(chunk);
      else resolve(uncheckedBody);
    });
    incoming.once('end', () => {
      clearTimeout(timer);
      resolve(bodyRefusal(chunks, url));
    });
  });
}

function bodyRefusal(chunks: readonly Uint8Array[], url: string): string | null {
  const name = scopeField(Buffer.concat(chunks).toString(), url);
  return name === undefined ? null : `nothing was changed: this route reads no body, so it would ignore ${name}`;
}

/** A field that only repeats a name in the URL narrows nothing. */
function scopeField(text: string, url: string): string | undefined {
  try {
    const named = url.split(/[/?&=]/).map(decodeURIComponent);
    const fields = Object.entries(JSON.parse(text));
    return fields.find(([name, value]) => isScope(name) && value && !named.includes(value as string))?.[0];
  } catch {
    return undefined;
  }
}
