import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TenantTurns } from '../../../src/http/access/tenant-turns.ts';
import type { BrokerRequest } from '../../../src/http/exchange/broker-request.ts';

const request = { rawHeaders: ['Content-Length', '1000'] } as unknown as BrokerRequest;

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

describe('tenants that begin requests at the same time', () => {
  it('pass without a wait while there is one', () => {
    const turns = new TenantTurns();
    for (let i = 0; i < 10_000; i++) assert.ok(turns.mayBegin(0, request));
  });

  it('wait for themselves: a flood leaves a turn to the others, and all of it begins in the end, in order', async () => {
    const turns = new TenantTurns();
    const begun: string[] = [];
    const come = (tenant: number, name: string): void => {
      const begin = (): void => void begun.push(name);
      if (turns.mayBegin(tenant, request)) begin();
      else turns.wait(tenant, request, begin);
    };
    for (let i = 0; i < 1000; i++) come(1, `flood ${i}`);
    const atOnce = begun.length;
    assert.ok(atOnce < 20, `${atOnce} requests of the flood began in the first turn`);
    come(2, 'quiet');
    assert.equal(begun.at(-1), 'quiet');
    for (let turn = 0; begun.length < 1001; turn++) {
      assert.ok(turn < 1000, `${begun.length} requests began`);
      const before = begun.length;
      await nextTurn();
      assert.ok(begun.length - before < 20);
    }
    const flood = begun.filter((name) => name !== 'quiet');
    assert.deepEqual(
      flood,
      Array.from({ length: 1000 }, (_, i) => `flood ${i}`),
    );
  });
});
