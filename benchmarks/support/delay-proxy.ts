/** TCP proxies on loopback that delay all bytes, in a process of their own. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';

const file = fileURLToPath(import.meta.url);

export class DelayProxies {
  readonly #child: ChildProcess;

  /** @param roundTripMs 0, or an even number: timers count whole milliseconds */
  constructor(roundTripMs: number) {
    this.#child = fork(file, [String(roundTripMs / 2)]);
  }

  /** Resolves with a port that leads to this one. */
  async before(port: number): Promise<number> {
    this.#child.send(port);
    return (await once(this.#child, 'message'))[0];
  }

  end(): void {
    this.#child.disconnect();
  }
}

function relay(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (chunk) => (delayMs === 0 ? to.write(chunk) : setTimeout(() => to.write(chunk), delayMs)));
  from.on('error', () => undefined).on('close', () => to.destroy());
}

if (process.argv[1] === file) {
  const delayMs = Number(process.argv[2]);
  process.on('disconnect', () => process.exit());
  process.on('message', (port: number) => {
    const server = createServer({ noDelay: true }, (client) => {
      const target = connect({ port, host: '127.0.0.1', noDelay: true });
      relay(client, target, delayMs);
      relay(target, client, delayMs);
    });
    server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
  });
}
