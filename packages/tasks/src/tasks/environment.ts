/** The variables that the CLI and the Python SDK read too. Only Node can read the files that they name. */

interface Host {
  readonly env?: Record<string, string | undefined>;
  getBuiltinModule?(name: 'node:fs'): { readFileSync(path: string, encoding: 'utf8'): string };
  getBuiltinModule?(name: 'node:tls'): { createSecureContext(options: object): unknown };
}

const host = (globalThis as { process?: Host }).process;
const tlsVariables = ['LANEMQ_CLIENT_CA', 'LANEMQ_CLIENT_CERT', 'LANEMQ_CLIENT_KEY'];
/** The client connects with these options to an origin, whereas a global dispatcher would apply to every host. */
const tlsKey = Symbol.for('lanemq.tlsOptions.1');

export const variable = (name: string): string | undefined => host?.env?.[name] || undefined;

/** The path is not quoted, in case it is the secret itself. */
function readFile(name: string): string {
  const files = host?.getBuiltinModule?.('node:fs');
  if (files === undefined) throw new TypeError(`${name} needs Node`);
  try {
    return files.readFileSync(variable(name) ?? '', 'utf8');
  } catch (error) {
    throw new TypeError(`${name} must name a file that can be read (${Object(error).code})`);
  }
}

/** Reads now and at each call. While that fails, as in the middle of a rotation, the last value stays in use. */
function rereading<Value>(read: () => Value): () => Value {
  let value = read();
  return () => {
    try {
      value = read();
    } catch {
      // The next call reads again.
    }
    return value;
  };
}

export const tokenFile = (): string | undefined =>
  variable('LANEMQ_TOKEN') === undefined ? variable('LANEMQ_TOKEN_FILE') : undefined;

/** Each option of `tls.connect` that a variable sets, with the path of its file. */
export const tlsFiles = (): (string | undefined)[][] =>
  ['ca', 'cert', 'key'].map((option, index) => [option, variable(tlsVariables[index])]).filter(([, path]) => path);

export function defaultToken(): string | (() => string) | null {
  if (tokenFile() === undefined) return variable('LANEMQ_TOKEN') ?? null;
  return rereading(() => {
    const text = readFile('LANEMQ_TOKEN_FILE').trim();
    if (/^[!-~]+$/.test(text)) return text;
    throw new TypeError('LANEMQ_TOKEN_FILE must name a file with one token');
  });
}

function readTlsOptions(): object {
  const [ca, cert, key] = tlsVariables.map((name) => {
    const text = variable(name) && readFile(name);
    if (text === undefined || text.includes('-----BEGIN')) return text;
    throw new TypeError(`${name} must name a PEM file`);
  });
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError('LANEMQ_CLIENT_CERT and LANEMQ_CLIENT_KEY must be set together');
  }
  // A resumed session would keep the previous certificate.
  return {
    secureContext: host?.getBuiltinModule?.('node:tls').createSecureContext({ ca, cert, key }),
    session: undefined,
  };
}

/** Applies the TLS variables to new connections to these brokers. An entry may hold several URLs, comma-separated. */
export function useTlsVariables(urls: readonly string[]): void {
  const secure = String(urls).match(/https:[^,\s]+/gi);
  if (secure === null || !tlsVariables.some(variable)) return;
  const options = rereading(readTlsOptions);
  const byOrigin: Map<string, () => object> = Reflect.get(globalThis, tlsKey) ?? new Map();
  Reflect.set(globalThis, tlsKey, byOrigin);
  for (const url of secure) byOrigin.set(new URL(url).origin, options);
}
