import assert from 'node:assert/strict';
import { it } from 'node:test';
import { parseTierUrl } from '../../../src/platform/config/tier-url.ts';

it('reads path-style and virtual-host URLs, and the region of AWS hosts', () => {
  const cases: [string, string, string | null][] = [
    ['http://127.0.0.1:9000/bucket', '/bucket', null],
    [' HTTPS://Store.example:443/bucket/a/b/\r', '/bucket/a/b', null],
    ['http://[::1]:9000/bucket/a b+ü(%41)@', '/bucket/a%20b%2B%C3%BC%28A%29%40', null],
    ['https://bucket.store.example', '', null],
    ['https://s3.amazonaws.com/bucket', '/bucket', null],
    ['https://s3.eu-west-1.amazonaws.com/my.bucket/p', '/my.bucket/p', 'eu-west-1'],
    ['https://bucket.s3.ap-southeast-2.amazonaws.com/', '', 'ap-southeast-2'],
    ['https://s3-logs-us-east-2.s3-us-west-2.amazonaws.com/p', '/p', 'us-west-2'],
    ['https://s3-logs.s3.amazonaws.com', '', null],
    ['https://bucket.s3-fips.dualstack.us-gov-west-1.amazonaws.com/p', '/p', 'us-gov-west-1'],
    ['https://bucket.s3.cn-north-1.amazonaws.com.cn/p', '/p', 'cn-north-1'],
    ['https://bucket.vpce-1a2b.s3.us-east-2.vpce.amazonaws.com/bucket', '/bucket', 'us-east-2'],
  ];
  for (const [text, path, region] of cases) {
    const parsed = parseTierUrl(text);
    assert.ok(parsed.ok, text);
    const { origin, host } = new URL(text);
    const isVirtualHost = path === '' || /^(?!s3\.|.*vpce).*amazonaws/.test(host);
    assert.deepEqual(parsed.url, { origin, host, path, location: origin + path, region, isVirtualHost });
  }
});

it('names what is wrong with a URL, without repeating credentials', () => {
  const cases: [string, RegExp][] = [
    ['s3://bucket/prefix', /in place of s3:\/\//],
    ['store.example/bucket', /starts with https/],
    ['', /starts with https/],
    ['https://key:secret@store.example/bucket', /must not contain credentials/],
    ['https://key:secret/with/slash@store.example/bucket', /must not contain credentials/],
    ['https://store.example/bucket?X-Amz-Signature=secret', /query/],
    ['https://store.example/bucket#', /fragment/],
    ['https://store.example:99999/bucket', /host or port/],
    ['https://store.example/bucket//prefix', /invalid path/],
    ['https://store.example/bucket/../other', /invalid path/],
    ['https://store.example/bucket/100%', /invalid path/],
    ['http://127.0.0.1:9000/', /must name a bucket/],
    ['http://[::1]:9000', /must name a bucket/],
    ['http://minio:9000', /must name a bucket/],
    ['https://s3.eu-west-1.amazonaws.com', /must name a bucket/],
    ['http://bucket.s3-website-us-east-1.amazonaws.com/p', /website endpoint/],
    ['https://my.bucket.s3.eu-west-1.amazonaws.com/p', /be https:\/\/s3.eu-west-1.amazonaws.com\/my.bucket\/p,/],
  ];
  for (const [text, message] of cases) {
    const parsed = parseTierUrl(text);
    assert.ok(!parsed.ok, text);
    assert.match(parsed.message, message);
    assert.doesNotMatch(parsed.message, /secret/);
  }
});
