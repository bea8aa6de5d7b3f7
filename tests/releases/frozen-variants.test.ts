/** Uncompacted logs, cluster members, shards and backups of earlier releases open. */
import { opensWhole } from './opens-whole.ts';

for (const name of ['942754bc-log', '63253c20-member', '1a8a4eaa-member']) opensWhole(name, 1);
for (const name of ['63253c20-shards', '63253c20-backup', '1a8a4eaa-shards', '1a8a4eaa-backoff', '1a8a4eaa-backup']) {
  opensWhole(name, 3);
}
