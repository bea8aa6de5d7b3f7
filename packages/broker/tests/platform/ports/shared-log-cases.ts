/** What every shared log promises (see the port `SharedLog`), as tests that each implementation runs. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { frameBytesMax, type SharedLog } from '../../../src/platform/ports/mod.ts';

/** An empty log of one test. */
export interface LogUnderTest {
  /** Opens another connection to the log. */
  connect(): SharedLog;
  /** Lets time pass until `work` is settled, and gives its result. A real log just waits. */
  until<Result>(work: Promise<Result>): Promise<Result>;
  dispose(): Promise<void>;
}

interface ReadFrame {
  readonly place: number;
  readonly text: string;
}

const frameOf = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = (frame: Uint8Array): string => new TextDecoder().decode(frame);

/** Resolves with the frames behind `after`, when there are `count`. Rejects when the log says that it cannot be read. */
export function readFrames(log: SharedLog, after: number, count: number): Promise<ReadFrame[]> {
  return new Promise((resolve, reject) => {
    const frames: ReadFrame[] = [];
    const stop = log.read(
      after,
      (place, frame) => {
        frames.push({ place, text: textOf(frame) });
        if (frames.length === count) {
          resolve(frames);
          // The first frame may come before `read` has returned.
          queueMicrotask(() => stop());
        }
        return undefined;
      },
      reject,
    );
  });
}

async function placesOf(log: SharedLog): Promise<{ readonly first: number; readonly last: number }> {
  const { first, last } = await log.ends();
  return { first, last };
}

async function appendTexts(log: SharedLog, after: number, texts: readonly string[]): Promise<void> {
  await Promise.all(texts.map((text, at) => log.append(after + at, frameOf(text))));
}

function numbered(after: number, texts: readonly string[]): ReadFrame[] {
  return texts.map((text, at) => ({ place: after + at + 1, text }));
}

/** Declares the tests. */
export function testSharedLog(open: () => Promise<LogUnderTest>): void {
  const test = (promise: string, run: (log: SharedLog, world: LogUnderTest) => Promise<void>): void => {
    it(promise, async () => {
      const world = await open();
      try {
        await run(world.connect(), world);
      } finally {
        await world.dispose();
      }
    });
  };

  test('is empty at first', async (log, { until }) => {
    assert.deepEqual(await until(placesOf(log)), { first: 1, last: 0 });
  });

  test('gives appended frames the places 1, 2, 3 …', async (log, { until }) => {
    for (const after of [0, 1, 2]) await until(log.append(after, frameOf(`frame ${after + 1}`)));
    assert.deepEqual(await until(placesOf(log)), { first: 1, last: 3 });
    assert.deepEqual(await until(readFrames(log, 0, 3)), numbered(0, ['frame 1', 'frame 2', 'frame 3']));
  });

  test('stores frames that are appended without waiting, in order', async (log, { until }) => {
    const texts = Array.from({ length: 40 }, (_, at) => `frame ${at}`);
    await until(appendTexts(log, 0, texts));
    assert.deepEqual(await until(readFrames(log, 0, 40)), numbered(0, texts));
  });

  test('refuses a frame when another one has its place, and when there is none before it', async (log, world) => {
    const other = world.connect();
    await world.until(log.append(0, frameOf('first')));
    await assert.rejects(world.until(other.append(0, frameOf('late'))));
    await assert.rejects(world.until(other.append(2, frameOf('early'))));
    assert.deepEqual(await world.until(placesOf(log)), { first: 1, last: 1 });
    await world.until(other.append(1, frameOf('second')));
    assert.deepEqual(await world.until(readFrames(log, 0, 2)), numbered(0, ['first', 'second']));
  });

  test('has every confirmed frame at its place when two write at once', async (log, world) => {
    const other = world.connect();
    const confirmed = new Map<number, string>();
    const write = async (writer: SharedLog, name: string): Promise<void> => {
      for (let round = 0; round < 10; round++) {
        const { last } = await writer.ends();
        const appends = [0, 1, 2, 3].map(async (at) => {
          const text = `${name} ${round} ${at}`;
          await writer.append(last + at, frameOf(text));
          assert.ok(!confirmed.has(last + at + 1), `place ${last + at + 1} was given twice`);
          confirmed.set(last + at + 1, text);
        });
        await Promise.allSettled(appends);
      }
    };
    await world.until(Promise.all([write(log, 'a'), write(other, 'b')]));
    const { last } = await world.until(log.ends());
    const frames = await world.until(readFrames(log, 0, last));
    assert.equal(new Set(frames.map(({ text }) => text)).size, last, 'no frame is stored twice');
    for (const [place, text] of confirmed) assert.deepEqual(frames[place - 1], { place, text });
  });

  test('is read from any place on, while it is written', async (log, world) => {
    const texts = Array.from({ length: 60 }, (_, at) => `frame ${at}`);
    const reader = world.connect();
    await world.until(appendTexts(log, 0, texts.slice(0, 20)));
    const reads = [0, 7, 20, 35].map((after) => readFrames(reader, after, 60 - after));
    for (let after = 20; after < 60; after += 4) {
      await world.until(appendTexts(log, after, texts.slice(after, after + 4)));
    }
    const found = await world.until(Promise.all(reads));
    assert.deepEqual(
      found,
      [0, 7, 20, 35].map((after) => numbered(after, texts.slice(after))),
    );
  });

  test('waits for a reader that takes its time', async (log, { until }) => {
    const texts = Array.from({ length: 30 }, (_, at) => `frame ${at}`);
    await until(appendTexts(log, 0, texts));
    const seen: string[] = [];
    let isBusy = false;
    const done = new Promise<void>((resolve, reject) => {
      const take = async (frame: Uint8Array): Promise<void> => {
        assert.ok(!isBusy, 'the next frame came too early');
        isBusy = true;
        // An answer of the log, so that time passes here in every kind of world.
        await log.ends();
        isBusy = false;
        seen.push(textOf(frame));
        if (seen.length === texts.length) resolve();
      };
      log.read(0, (_, frame) => take(frame).catch(reject), reject);
    });
    await until(done);
    assert.deepEqual(seen, texts);
  });

  test('hands over nothing after the reader has stopped', async (log, { until }) => {
    await until(appendTexts(log, 0, ['a', 'b', 'c', 'd']));
    const seen: number[] = [];
    await until(
      new Promise<void>((resolve, reject) => {
        const stop = log.read(
          1,
          (place) => {
            seen.push(place);
            return Promise.resolve().then(() => {
              stop();
              resolve();
            });
          },
          reject,
        );
      }),
    );
    await until(log.append(4, frameOf('e')));
    await until(readFrames(log, 0, 5));
    assert.deepEqual(seen, [2]);
  });

  test('keeps the frames from a place on when it is trimmed, with their places', async (log, { until }) => {
    await until(appendTexts(log, 0, ['a', 'b', 'c', 'd']));
    await until(log.trim(3));
    assert.deepEqual(await until(placesOf(log)), { first: 3, last: 4 });
    assert.deepEqual(await until(readFrames(log, 2, 2)), numbered(2, ['c', 'd']));
    await until(log.trim(2));
    assert.deepEqual(await until(placesOf(log)), { first: 3, last: 4 });
  });

  test('goes on behind its last place when all frames were trimmed', async (log, { until }) => {
    await until(appendTexts(log, 0, ['a', 'b']));
    await until(log.trim(3));
    assert.deepEqual(await until(placesOf(log)), { first: 3, last: 2 });
    await until(log.trim(1000));
    assert.deepEqual(await until(placesOf(log)), { first: 3, last: 2 });
    await until(log.append(2, frameOf('c')));
    assert.deepEqual(await until(readFrames(log, 2, 1)), numbered(2, ['c']));
  });

  test('tells a reader whose next frame was trimmed, and hands over nothing', async (log, { until }) => {
    await until(appendTexts(log, 0, ['a', 'b', 'c']));
    await until(log.trim(3));
    await assert.rejects(until(readFrames(log, 0, 1)));
    await assert.rejects(until(readFrames(log, 1, 1)));
  });

  test('tells a reader whose next frame was trimmed when nothing is left', async (log, { until }) => {
    await until(appendTexts(log, 0, ['a', 'b', 'c']));
    await until(log.trim(4));
    await assert.rejects(until(readFrames(log, 1, 1)));
  });

  test('does not disturb a reader that is ahead of what is trimmed', async (log, { until }) => {
    const texts = Array.from({ length: 20 }, (_, at) => `frame ${at}`);
    await until(appendTexts(log, 0, texts.slice(0, 10)));
    const read = readFrames(log, 5, 15);
    await until(log.trim(6));
    await until(appendTexts(log, 10, texts.slice(10)));
    assert.deepEqual(await until(read), numbered(5, texts.slice(5)));
  });

  test('takes frames of up to the longest length, with all bytes', async (log, { until }) => {
    const frames = [0, 1, 4096, frameBytesMax].map((length) =>
      Uint8Array.from({ length }, (_, at) => at * 31 + length),
    );
    await until(Promise.all(frames.map((frame, at) => log.append(at, frame))));
    const sent = frames.reduce((sum, { length }) => sum + length, 0);
    const { bytes } = await until(log.ends());
    assert.ok(bytes >= sent && bytes < sent * 1.1, `${bytes} bytes are kept for ${sent}`);
    const found: Uint8Array[] = [];
    const read = new Promise<void>((resolve, reject) => {
      log.read(
        0,
        (_, frame) => {
          found.push(frame);
          if (found.length === frames.length) resolve();
          return undefined;
        },
        reject,
      );
    });
    await until(read);
    for (const [at, frame] of frames.entries())
      assert.ok(Buffer.from(frame).equals(found[at] as Uint8Array), `frame ${at}`);
  });
}
