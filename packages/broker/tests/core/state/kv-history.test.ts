/** The history of keys against a plain list. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { KvHistory, kvHistoryMax } from '../../../src/core/state/kv-history.ts';

it('tells of every write that can be watched, and from which version on it knows them all', () => {
  const history = new KvHistory();
  history.startAt(100);
  const written: [place: string, version: number][] = [];
  const after = (version: number) => {
    const found: [string, number][] = [];
    history.forEachAfter(version, (place, at) => found.push([place, at]));
    return found;
  };
  const known = () => written.slice(-kvHistoryMax);
  for (let version = 100; version < 100 + 3 * kvHistoryMax; version++) {
    assert.equal(history.next, version);
    // Two of three writes are changes of the state of a stream.
    if (version % 3 !== 0) history.pass();
    else {
      history.add(`0 key ${version}`);
      written.push([`0 key ${version}`, version]);
    }
    if (version % 40_000 !== 0) continue;
    assert.deepEqual(after(0), known());
    assert.deepEqual(
      after(version - 10),
      written.filter(([, at]) => at > version - 10),
    );
  }
  assert.deepEqual([written.length, history.from(0)], [kvHistoryMax, 100]);
  for (let more = 0; more < 20_000; more++) {
    written.push(['0 more', history.next]);
    history.add('0 more');
  }
  const from = history.from(0);
  const older: [string, number][] = [];
  history.forEachOlder(0, from - 1, (place, at) => older.push([place, at]));
  assert.ok(from > 100 && older.length > 0);
  assert.deepEqual(
    [...older, ...after(from - 1)],
    written.filter(([, at]) => at >= from),
  );
});
