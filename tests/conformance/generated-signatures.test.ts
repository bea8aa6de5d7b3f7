/** A program still compiles after its client is generated again from the current OpenAPI document. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { latestRelease } from '../install/release-build.ts';
import { checkout, run } from '../install/sandbox.ts';

const file = 'packages/broker/openapi.json';

/** What oapi-codegen turns into arguments. Query and header parameters share one, which exists only if there are any. */
function signatureOf({ operationId, parameters = [], requestBody }) {
  return {
    operationId,
    path: parameters.filter((each) => each.in === 'path').map(({ schema }) => schema.type),
    hasParams: parameters.some((each) => each.in !== 'path'),
    hasBody: requestBody !== undefined,
  };
}

it('keeps the name and the arguments of every operation of the latest release', async () => {
  const released = JSON.parse(await run(checkout, ['git', 'show', `${latestRelease}:${file}`]));
  const current = JSON.parse(readFileSync(join(checkout, file), 'utf8'));
  const signaturesIn = ({ paths }) =>
    Object.entries(released.paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => signatureOf(paths[path]?.[method] ?? {})),
    );
  assert.deepEqual(signaturesIn(current), signaturesIn(released));
});
