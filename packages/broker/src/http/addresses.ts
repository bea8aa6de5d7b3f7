/** Listening on IPv4 and IPv6 at once. */
import { once } from 'node:events';
import type { ListenOptions, Server } from 'node:net';

const withoutIpv6 = new Set(['EAFNOSUPPORT', 'EPROTONOSUPPORT', 'EADDRNOTAVAIL']);

/** The host `::` means every address, so on a kernel without IPv6 it falls back to `0.0.0.0`. */
export async function listen(server: Server, options: ListenOptions): Promise<void> {
  try {
    await once(server.listen(options), 'listening');
  } catch (error) {
    if (options.host !== '::' || !withoutIpv6.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
    await once(server.listen({ ...options, host: '0.0.0.0' }), 'listening');
  }
}

/** An IPv6 socket reports its IPv4 clients as `::ffff:192.0.2.1`. */
export function peerAddress({ remoteAddress }: { readonly remoteAddress?: string | undefined }): string | undefined {
  return remoteAddress?.startsWith('::ffff:') ? remoteAddress.slice('::ffff:'.length) : remoteAddress;
}
