/**
 * Stops a broker's clock, and reports on stderr each write that blocks its event loop. A blocking write of the word `stall`
 * takes 1.2 seconds by that clock, which is too short for the broker's timer to notice.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import type * as clocks from '../../packages/broker/src/platform/system/system-clock.ts';
import { bundledModule } from '../support/broker-module.ts';

const { hostSources } = await bundledModule<typeof clocks>('system-clock.js');
const originUs = Date.now() * 1000;
let elapsedUs = 0;
Object.assign(hostSources, {
  wallUs: () => originUs + elapsedUs,
  monotonicUs: () => elapsedUs,
  uptimeUs: () => elapsedUs,
});

const { writeSync } = fs;
fs.writeSync = (descriptor, bytes, ...rest) => {
  const [, payload] = /"payload (\w+)"/.exec(Buffer.from(bytes).toString('latin1')) ?? [];
  if (payload !== undefined) writeSync(2, `blocked by ${payload}\n`);
  if (payload !== undefined && fs.readlinkSync(`/proc/self/fd/${descriptor}`).endsWith('spare.tmp'))
    writeSync(2, 'blocked by spare\n');
  if (payload === 'stall') elapsedUs += 1_200_000;
  return writeSync(descriptor, bytes, ...rest);
};
syncBuiltinESMExports();
