/** Routes under /api/v1/pops. */
import { endpoint } from '../../http/endpoint.ts';
import { ok } from '../../http/exchange/read-route.ts';
import { readPopId } from '../../http/messages/pop-parameters.ts';
import * as operations from './operations.ts';

/** POST …/{popId}/cancel */
export const cancelPop = endpoint({
  query: 'reject',
  input: ({ names: [id], query, exchange }) => ({ ...readPopId(id, exchange.call.identity), keep: query.text('keep') }),
  operation: operations.cancel,
  respond: () => ok({ success: true }),
});
