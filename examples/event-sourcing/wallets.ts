/** An event-sourced wallet for each customer. Its partition is its whole history. */
import { type FeedPosition, LaneClient } from 'lanemq/client';

export interface Wallet {
  readonly owner: string;
  readonly cents: number;
}

export type WalletEvent =
  | { readonly type: 'opened'; readonly owner: string }
  | { readonly type: 'booked'; readonly cents: number }
  | { readonly type: 'erased' };

function apply(wallet: Wallet | null, event: WalletEvent): Wallet | null {
  if (event.type === 'opened') return { owner: event.owner, cents: 0 };
  if (event.type === 'booked') return wallet && { ...wallet, cents: wallet.cents + event.cents };
  return null;
}

export const client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
export const wallets = client.queue<WalletEvent>('wallets');
export const entities = wallets.entities({ initial: null, evolve: apply });

export async function open(id: string, owner: string): Promise<void> {
  await entities.execute(id, (wallet) => {
    if (wallet !== null) throw new Error(`wallet ${id} exists`);
    return [{ type: 'opened', owner }];
  });
}

/** Deposits, or withdraws a negative amount. */
export function book(id: string, cents: number): Promise<Partial<FeedPosition>> {
  return entities.execute(id, (wallet) => {
    if (wallet === null || wallet.cents + cents < 0) throw new Error(`wallet ${id} cannot pay ${-cents} cents`);
    return [{ type: 'booked', cents }];
  });
}

/** The final event tells projections, and the truncation erases everything before it. */
export async function erase(id: string): Promise<void> {
  const { nextOffset } = await entities.execute(id, () => [{ type: 'erased' }]);
  await wallets.partition(id).truncate({ before: nextOffset - 1, force: true });
}
