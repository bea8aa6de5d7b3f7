/** This build and the latest release make the same snapshot of a data directory, byte for byte. */
import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { openFixture } from '../support/fixtures/fixture.ts';
import { buildRelease, latestRelease } from '../support/release-build.ts';
import { checkout } from '../support/sandbox.ts';

const roots = [await buildRelease(latestRelease), checkout];
const rowsAtFirst = 64;

/** Builds a snapshot at the end of each shard's log with the build at `root`, and reads it back. */
async function snapshotsOf(t: TestContext, root: string, fixture: string) {
  const load = (path: string) => import(pathToFileURL(join(root, 'packages/broker/dist/src', `${path}.js`)).href);
  const { createHasher } = await load('codec/mod');
  const { NodeDisk } = await load('platform/system/node-disk');
  const { buildSnapshot } = await load('storage/folder/snapshots');
  const { inspectLog } = await load('storage/offline');
  const { findSnapshots } = await load('storage/snapshot-file');

  const { folder } = await openFixture(t, fixture);
  const paths = await readdir(folder, { recursive: true });
  const snapshots = [];
  for (const segments of paths.filter((path) => basename(path) === 'segments').sort()) {
    const [disk, hasher] = [new NodeDisk(join(folder, dirname(segments))), await createHasher(0, 0)];
    const { lastSequence } = await inspectLog(disk, hasher);
    await buildSnapshot(disk, lastSequence, (_: string, text: string) => assert.fail(text), rowsAtFirst);
    const { meta, chunks } = (await findSnapshots(disk, hasher).next()).value;
    assert.equal(meta.sequence, lastSequence);
    const pieces = [];
    for await (const { name, bytes } of chunks()) pieces.push({ name, bytes: Buffer.from(bytes).toString('latin1') });
    snapshots.push({ meta, pieces });
  }
  return snapshots;
}

for (const kind of ['compacted', 'shards', 'tiered', 'member']) {
  it(`the snapshots of the ${kind} fixture equal those of ${latestRelease}`, async (t) => {
    const [released, current] = await Promise.all(
      roots.map((root) => snapshotsOf(t, root, `${latestRelease}-${kind}`)),
    );
    assert.ok(released.length > 0);
    assert.deepEqual(current, released);
  });
}
