/** /api/v1/system/kv-timers: switches keys and timers off and on for everybody. The log keeps them over restarts. */

import type { FeatureSwitchesBody } from '@lanemq/protocol';
import * as v from 'valibot';
import type { SwitchesRecord } from '../../core/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { withBody } from '../../http/exchange/json-exchange.ts';
import { ok, replyWith } from '../../http/exchange/read-route.ts';
import { switchEverywhere } from '../../http/forwarding/shard-gate.ts';
import { switchesJson } from './http-json.ts';
import { switchFeatures } from './operations.ts';

const message = 'the body must have one or more of kv, timersSchedule, timersFire, each true or false';
const flag = v.exactOptional(v.boolean(message));
const flags = { kv: flag, timersSchedule: flag, timersFire: flag } satisfies field.Entries<FeatureSwitchesBody>;
const switchesBody = v.pipe(field.object(flags, { message }), v.minEntries(1, message));

const respond = (switches: SwitchesRecord) => ok(switchesJson(switches));

export const showSwitches = endpoint({ input: () => ({}), operation: switchFeatures, respond });

export const setSwitches = withBody(switchesBody, { name: 'bad switches body' }, (exchange, change) => {
  exchange.services.supervisor.handedOver(exchange);
  switchEverywhere(exchange, change, () => exchange.invoke(switchFeatures, change, replyWith(exchange, respond)));
});
