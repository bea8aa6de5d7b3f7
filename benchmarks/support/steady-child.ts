/** A `SteadyLoad` in a process of its own, so that no other SDK shares its heap. Runs as many messages as the parent sends. */
import { on } from 'node:events';
import { SteadyLoad } from './steady-load.ts';

const [sdkPath, options] = process.argv.slice(2);
const requests = on(process, 'message');
const load = new SteadyLoad({ ...JSON.parse(options), sdk: await import(sdkPath) });
for await (const [count] of requests) {
  const messages = await load.run((pushed) => pushed < count);
  if (load.orderViolations > 0) throw new Error('messages arrived out of order');
  process.send?.(messages);
}
