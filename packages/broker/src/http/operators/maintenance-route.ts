/**
 * /api/v1/system/maintenance and …/maintenance/pop. This broker has no maintenance mode: it never buffers a push, and an
 * operator who needs quiet stops the clients or the broker. The mode is therefore always off. Requests to switch it off
 * succeed; requests to switch it on are refused, because clients would rely on a mode without effect.
 */

import type { Handler } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';

type MaintenanceKind = 'push' | 'pop';

export function showMaintenance(kind: MaintenanceKind): Handler {
  return (call) => exchangeOf(call).answerValue(200, maintenanceJson(kind));
}

export function setMaintenance(kind: MaintenanceKind): Handler {
  const body = field.object({ enabled: field.boolean }, { message: 'enabled must be true or false' });
  return withBody(body, { name: 'bad maintenance body' }, (exchange, { enabled }) => {
    if (enabled) throw new BadBody('this broker has no maintenance mode: stop the clients, or the broker, instead');
    exchange.answerValue(200, maintenanceJson(kind));
  });
}

function maintenanceJson(kind: MaintenanceKind): object {
  return kind === 'pop'
    ? { popMaintenanceMode: false }
    : { maintenanceMode: false, popMaintenanceMode: false, bufferedMessages: 0, bufferHealthy: true };
}
