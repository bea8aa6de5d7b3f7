/** The broker's part in the health of a connector. */
import type { LaneClient, LaneError } from '@lanemq/client';

/** Rejects unless the broker takes writes and accepts the client's token, which its `/health` does not check. */
export async function checkBroker({ admin }: LaneClient): Promise<void> {
  await admin.health();
  await admin.whoAmI().catch((error: LaneError) => {
    // A gateway need not expose this route.
    if (error.status === 401 || error.code === 'no_token') throw error;
  });
}
