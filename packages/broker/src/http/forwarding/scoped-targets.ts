/** Keys and timers go to the shard of their partition. An invalid request goes to the home shard, which explains the error. */

import { scanKvScope, scanTimerPartitions } from '../../codec/mod.ts';
import type { Way } from '../call.ts';
import { timerErrors } from '../exchange/error-format.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { BodyTarget, soleShard } from './body-target.ts';
import type { SpreadRequest } from './spread-request.ts';

class KeyTarget extends BodyTarget {
  protected override readonly badBodyCode = 'kv_bad_request';

  protected received(body: Uint8Array): void {
    const isList = this.spread.route.path === '/api/v1/kv';
    this.pass(body, soleShard(this.spread, [scanKvScope(body, isList)]));
  }
}

class TimerTarget extends BodyTarget {
  protected override readonly badBodyCode = 'timers_bad_request';

  protected received(body: Uint8Array): void {
    this.pass(body, soleShard(this.spread, scanTimerPartitions(body)));
  }
}

export function keyShard(spread: SpreadRequest): Way {
  return () => new KeyTarget(spread).start();
}

export function timerShard(spread: SpreadRequest): Way {
  const { call, route } = spread;
  if (route.takesBody) return () => new TimerTarget(spread).start();
  const partition = new URLSearchParams(call.query).get('partition') || undefined;
  const shard = soleShard(spread, [{ queue: call.names[0], partition }]);
  return typeof shard === 'number' ? shard : () => exchangeOf(call, timerErrors).fail(shard.code, shard.message);
}
