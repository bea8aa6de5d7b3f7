/** `GET /openapi.json`: the document that scripts/generate-docs.mjs writes to the root of the package. */
import { readFileSync } from 'node:fs';
import { packageFile } from '../../platform/config/package-file.ts';
import type { Call } from '../call.ts';
import { exchangeOf } from '../exchange/exchange.ts';

let document: Uint8Array | undefined;

export function answerOpenApi(call: Call): void {
  document ??= readFileSync(packageFile('openapi.json'));
  // A copy, because the exchange may reuse the memory of a response.
  exchangeOf(call).answerJson(200, Buffer.from(document));
}
