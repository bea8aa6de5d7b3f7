import assert from 'node:assert/strict';
import { it } from 'node:test';
import { parseTierUrl, type TierUrl } from '../../../../src/platform/config/mod.ts';
import { type Failure, failureOf } from '../../../../src/platform/system/s3/failures.ts';
import { regionOf } from '../../../../src/platform/system/s3/s3-client.ts';

const { url } = parseTierUrl('https://eu-west-1-logs.s3.eu-west-1.amazonaws.com/p') as { url: TierUrl };

function judge(status: number, code: string, signedRegion: string, bucketRegion: string): Failure {
  const headers = { 'x-amz-bucket-region': bucketRegion };
  const error = Object.assign(new Error(), { Code: code, $response: { statusCode: status, headers } });
  return failureOf(error, { method: 'GET', permission: 's3:GetObject', url, region: signedRegion });
}

it('names the right host when an AWS host is in the wrong region', () => {
  const { fault, text, region } = judge(301, 'PermanentRedirect', 'eu-west-1', 'us-west-2');
  assert.deepEqual([fault, region], ['refused', undefined]);
  assert.match(text, /in region us-west-2: use the host eu-west-1-logs\.s3\.us-west-2\.amazonaws\.com$/);
});

it('adopts the region when only the signature had the wrong one', () => {
  assert.equal(judge(400, 'AuthorizationHeaderMalformed', 'us-east-1', 'eu-west-1').region, 'eu-west-1');
});

it('takes the region from the variables, then from the host', () => {
  const regionWith = (environment: Record<string, string>): string => regionOf(url, environment);
  assert.equal(regionWith({ AWS_REGION: 'a\r', AWS_DEFAULT_REGION: 'b' }), 'a');
  assert.equal(regionWith({ AWS_REGION: '', AWS_DEFAULT_REGION: 'b' }), 'b');
  assert.equal(regionWith({}), 'eu-west-1');
});
