/** What the commands that run until a signal share: the signal, and a port for health checks and metrics. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { FlagFacts } from './arguments.ts';
import type { Call } from './call.ts';
import { UsageError } from './values.ts';

export const serviceFlags: readonly FlagFacts[] = [
  { flag: '--metrics-port', value: 'port', meaning: 'Serve /health and Prometheus /metrics on this port.' },
  { flag: '--metrics-host', value: 'address', meaning: 'Address of that port. Default 127.0.0.1.' },
];

/** A name that ends in `_total` is a counter. Several values are keyed by their labels. */
export type Metric = readonly [name: string, help: string, values: number | Readonly<Record<string, number>>];

/** Leaves out the metrics without a value. */
export function withHelp<Name extends string>(
  help: Readonly<Record<Name, string>>,
  values: Readonly<Record<Name, Metric[2] | undefined>>,
): Metric[] {
  return (Object.keys(help) as Name[]).flatMap((name): Metric[] => {
    const value = values[name];
    return value === undefined ? [] : [[name, help[name], value]];
  });
}

export interface Service {
  /** Null when healthy. */
  readonly error: () => Promise<string | null>;
  readonly metrics: () => Promise<readonly Metric[]>;
  /** Resolves after `stop`, and rejects if the service cannot go on. */
  readonly ended?: PromiseLike<unknown>;
  readonly stop: () => Promise<unknown>;
}

function metricText([name, help, values]: Metric): string {
  const samples =
    typeof values === 'number'
      ? [`${name} ${values}\n`]
      : Object.entries(values).map(([labels, value]) => `${name}{${labels}} ${value}\n`);
  return `# HELP ${name} ${help}\n# TYPE ${name} ${name.endsWith('_total') ? 'counter' : 'gauge'}\n${samples.join('')}`;
}

async function respond(service: Service, path: string): Promise<[status: number, type: string, body: string]> {
  if (path === '/metrics')
    return [200, 'text/plain; version=0.0.4', (await service.metrics()).map(metricText).join('')];
  if (path !== '/health') return [404, 'text/plain', 'not found\n'];
  const error = await service.error();
  const body = error === null ? { status: 'healthy' } : { status: 'unhealthy', error };
  return [error === null ? 200 : 503, 'application/json', JSON.stringify(body)];
}

/** The connectors report an invalid option as a TypeError. */
export function asUsageError(error: unknown): unknown {
  return error instanceof TypeError ? new UsageError(error.message) : error;
}

/** Runs a service until SIGTERM or SIGINT. A second signal ends the process at once. */
export async function runService({ given, terminal }: Call, start: () => Service): Promise<undefined> {
  const [port, host] = [given.number('--metrics-port', 0, 65_535), given.text('--metrics-host') ?? '127.0.0.1'];
  const server = (await import('node:http')).createServer();
  if (port !== undefined) {
    await once(server.listen(port, host), 'listening').catch(({ code }: NodeJS.ErrnoException) => {
      throw new UsageError(`cannot listen on ${host}:${port} (${code}): check --metrics-port and --metrics-host`);
    });
    terminal.err(`health and metrics on http://${host}:${(server.address() as AddressInfo).port}`);
  }
  let service: Service | undefined;
  let onSignal = (): void => {};
  const signalled = new Promise<void>((resolve) => {
    onSignal = resolve;
  });
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal);
  try {
    const started = start();
    service = started;
    server.on('request', (request, response) => {
      respond(started, (request.url ?? '').split('?')[0]).then(
        ([status, type, body]) => response.writeHead(status, { 'content-type': type }).end(body),
        () => response.writeHead(500).end(),
      );
    });
    await Promise.race([signalled, started.ended ?? signalled]);
  } catch (error) {
    throw service === undefined ? asUsageError(error) : error;
  } finally {
    process.off('SIGTERM', onSignal).off('SIGINT', onSignal);
    await service?.stop();
    server.close().closeAllConnections();
  }
}
