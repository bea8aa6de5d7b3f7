/** Preloaded into a broker: holds its first copy of a peer's data directory before the last step, until SIGUSR2. */
import { once } from 'node:events';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';

const { rename } = files;
let released = null;
files.rename = async (from, to) => {
  if (String(from).endsWith('unfinished/snapshots')) {
    released ??= once(process, 'SIGUSR2');
    process.stderr.write('the copy is held\n');
    await released;
  }
  return rename(from, to);
};
syncBuiltinESMExports();
