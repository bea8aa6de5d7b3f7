import type { Call } from './call.ts';
import { prefersStrict } from './exchange/client-request.ts';

/** True when a request gets Queen MQ's meaning and response. Decisions ask `followsQueen` of the core. */
export function asksAsQueen({ services, request }: Pick<Call, 'services' | 'request'>): boolean {
  return services.options.isQueenMode === true && !prefersStrict(request);
}
