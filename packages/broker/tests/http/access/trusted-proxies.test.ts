import assert from 'node:assert/strict';
import { it } from 'node:test';
import { TrustedProxies } from '../../../src/http/access/trusted-proxies.ts';
import { isAddressRange } from '../../../src/platform/config/address-range.ts';

it('reads X-Forwarded-For from the right, as far as proxies are trusted', () => {
  const proxies = new TrustedProxies(['10.0.0.0/8', '::1']);
  for (const [peer, header, client] of [
    ['10.0.0.1', undefined, '10.0.0.1'],
    ['192.0.2.9', '192.0.2.1', '192.0.2.9'],
    ['10.0.0.1', '192.0.2.7, 192.0.2.1,10.2.0.1', '192.0.2.1'],
    ['::ffff:10.0.0.1', '192.0.2.1:4711', '192.0.2.1'],
    ['::1', '[2001:db8::1]:4711', '2001:db8::1'],
    ['::1', '2001:db8::1', '2001:db8::1'],
    ['10.0.0.1', '192.0.2.1, unknown', '10.0.0.1'],
    ['10.0.0.1', '10.0.0.3, 10.0.0.2', '10.0.0.3'],
  ] as const) {
    const request = { headers: { 'x-forwarded-for': header } };
    assert.equal(proxies.clientOf(request, peer), client);
    assert.equal(new TrustedProxies([]).clientOf(request, peer), peer);
  }
});

it('accepts only IP addresses and CIDR ranges as proxies', () => {
  const valid = ['10.0.0.1', '0.0.0.0/0', '::1', 'fd00::/128'];
  const invalid = ['', 'nginx', '10.0.0.256', '10.0.0.0/33', '10.0.0.0/', '::/129', '10.0.0.0/8/8'];
  assert.deepEqual([...valid, ...invalid].filter(isAddressRange), valid);
});
