/** A data directory of each release opens. */
import { opensWhole } from './opens-whole.ts';

for (const name of [
  '942754bc-compacted',
  '63253c20-compacted',
  '1a8a4eaa-compacted',
  'dfd9ba6b-compacted',
  'cf95fe0d-compacted',
  'cc8aaaff-compacted',
  '82522daf-compacted',
  '1781b5f4-compacted',
])
  opensWhole(name, 1);
