/** The S3 mock with added latency and a tail, in a process of its own, so that its work delays neither client nor broker. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';

const file = fileURLToPath(import.meta.url);

export interface BucketFacts {
  readonly url: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly gets: number;
  readonly bytesServed: number;
}

export class SlowBucket {
  readonly #child: ChildProcess;

  constructor(latencyMs: number) {
    this.#child = fork(file, [String(latencyMs)]);
  }

  async facts(): Promise<BucketFacts> {
    this.#child.send('facts');
    return (await once(this.#child, 'message'))[0];
  }

  end(): void {
    this.#child.disconnect();
  }
}

if (process.argv[1] === file) {
  const mock = await S3Mock.start();
  mock.latencyMs = Number(process.argv[2]);
  mock.hasLatencyTail = true;
  process.on('disconnect', () => process.exit());
  process.on('message', () => {
    const { url, environment, counts, bytesServed } = mock;
    process.send?.({ url, environment, gets: counts.GET, bytesServed } satisfies BucketFacts);
  });
}
