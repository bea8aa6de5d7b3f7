/** The name by which the broker tells this process's leases and long polls from those of others. */
import { programName } from '../host.ts';
import { newTransactionId } from '../producer/transaction-id.ts';

let name: string | undefined;

/** `HOST:PID:RANDOM`. Containers can share both their host name and their process ID. */
export function consumerName(): string {
  name ??= `${programName()}:${newTransactionId().slice(-8)}`;
  return name;
}
