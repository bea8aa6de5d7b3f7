/** A data directory of each earlier release opens, as do uncompacted logs, tiered directories, members, shards and backups. */
import { soakTest } from '../support/broker-process.ts';
import { opensWhole } from './opens-whole.ts';

for (const release of [
  '942754bc',
  '63253c20',
  '1a8a4eaa',
  'dfd9ba6b',
  'cf95fe0d',
  'cc8aaaff',
  '82522daf',
  '1781b5f4',
  '9517bc47',
])
  opensWhole(`${release}-compacted`, 1);
for (const name of ['942754bc-log', '113214ea-tiered', '113214ea-member']) opensWhole(name, 1);
opensWhole('113214ea-backup', 3);

// Each format and each kind of directory above, in the other combinations.
for (const name of [
  '63253c20-member',
  '1a8a4eaa-member',
  'dfd9ba6b-member',
  'dfd9ba6b-tiered',
  'cf95fe0d-member',
  'cf95fe0d-tiered',
  'cc8aaaff-member',
  'cc8aaaff-tiered',
  '82522daf-member',
  '82522daf-tiered',
  '1781b5f4-member',
  '1781b5f4-tiered',
  '9517bc47-member',
  '9517bc47-tiered',
])
  opensWhole(name, 1, soakTest);
for (const name of [
  '63253c20-shards',
  '63253c20-backup',
  '1a8a4eaa-shards',
  '1a8a4eaa-backoff',
  '1a8a4eaa-backup',
  'dfd9ba6b-shards',
  'dfd9ba6b-backup',
  'cf95fe0d-shards',
  'cf95fe0d-backup',
  'cc8aaaff-shards',
  'cc8aaaff-backup',
  '82522daf-shards',
  '82522daf-backup',
  '1781b5f4-shards',
  '1781b5f4-backup',
  '9517bc47-shards',
  '9517bc47-backup',
  '113214ea-shards',
]) {
  opensWhole(name, 3, soakTest);
}
