/** Judges the history of a job from what its handler and its clients saw. It reads no log, and imports nothing of the SDKs. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { isKept, type Plan } from './plans.ts';

/** A line of the workers' journal. `path` names the job: that of a child is its parent's, and a suffix. */
export interface Line {
  readonly type: 'delivered' | 'started' | 'returned' | 'received' | 'gathered' | 'finished';
  readonly path: string;
  readonly run: string;
  readonly name: string;
  readonly value: unknown;
}

export interface Result {
  readonly epoch: string;
  readonly values: readonly unknown[];
}

export interface History {
  readonly id: string;
  readonly plan: Plan;
  readonly lines: Line[];
  /** `wasStored` is null if the call threw. */
  readonly sends: { readonly name: string; readonly value: string; wasStored: boolean | null }[];
  seeks: number;
  /** Those of a job that succeeded. Each output is that of one reader. */
  result?: Result;
  readonly outputs: unknown[][];
}

const linesOf = (job: History | undefined, type: Line['type'], name?: string): Line[] =>
  (job?.lines ?? []).filter((line) => line.type === type && (name ?? line.name) === line.name);
const distinct = (values: readonly unknown[]): number => new Set(values.map((value) => JSON.stringify(value))).size;
const hasValue = (lines: readonly Line[], value: unknown): boolean =>
  lines.some((line) => isDeepStrictEqual(line.value, value));

export function check(path: string, jobs: ReadonlyMap<string, History>): void {
  const job = jobs.get(path) as History;
  // A queue that has forgotten a job has forgotten its key too, so a worker that was frozen in a push can repeat it.
  const messages = distinct(linesOf(job, 'delivered').map(({ name }) => name));
  if (messages > 1 && job.plan.queue.endsWith('-brief')) return;
  assert.ok(messages <= 1, 'it was enqueued twice');
  checkSteps(job);
  if (job.seeks === 0) checkEvents(job);
  for (const { value } of linesOf(job, 'finished')) checkChildren(path, job, value as Result, jobs);
  if (job.result === undefined) return;
  assert.ok(hasValue(linesOf(job, 'finished'), job.result), 'no run returned its result');
  checkOutput(job, job.result);
}

function checkSteps(job: History): void {
  for (const { type, name } of job.lines) {
    if (type !== 'returned' && type !== 'gathered') continue;
    const values = distinct(linesOf(job, type, name).map(({ value }) => value));
    assert.ok(values <= (name === 'epoch' ? 1 + job.seeks : 1), `${name} had ${values} values`);
  }
  const stored = new Set<string>();
  for (const { type, name, run, value } of job.lines) {
    if (name === 'epoch' && job.seeks > 0) continue;
    if (type === 'returned') {
      assert.ok(hasValue(linesOf(job, 'started', name), value), `${name} returned the value of another step`);
      stored.add(name);
    } else if (type === 'started' && stored.has(name)) {
      // A worker may lose its lease just before it starts a step. Then the step must not return.
      const hasReturned = linesOf(job, 'returned', name).some((line) => line.run === run);
      assert.ok(!hasReturned, `${name} started after its value was stored`);
    }
  }
}

function checkEvents(job: History): void {
  for (const { name, value } of linesOf(job, 'received')) {
    assert.equal(distinct(linesOf(job, 'received', name).map((line) => line.value)), 1, `${name} had several values`);
    for (const send of job.sends.filter((send) => send.name === name && send.wasStored !== null)) {
      assert.equal(value === send.value, send.wasStored, `send returned ${send.wasStored}, and ${name} was ${value}`);
    }
  }
}

function checkChildren(path: string, job: History, result: Result, jobs: ReadonlyMap<string, History>): void {
  for (const [index, call] of job.plan.calls.entries()) {
    if (call.type !== 'gather') continue;
    const results = result.values[index] as unknown[];
    assert.equal(results.length, call.children.length);
    for (const [n, value] of results.entries()) {
      if (value === null && call.returnOutcomes) continue;
      const child = jobs.get(`${path}/${result.epoch}-${index}-${n}`);
      assert.ok(hasValue(linesOf(child, 'finished'), value), `child ${n} did not return ${JSON.stringify(value)}`);
    }
  }
}

/** Concurrent steps write in any order, so the chunks of each call are sorted. */
function checkOutput(job: History, { epoch, values }: Result): void {
  const chunksOf = (steps: readonly unknown[]): string[] => steps.flatMap((value) => [`${value}<`, `${value}>`]).sort();
  const expected = [chunksOf([epoch])];
  for (const [index, { type }] of job.plan.calls.entries()) {
    expected.push([`${epoch}-${index}`], type === 'steps' ? chunksOf(values[index] as unknown[]) : []);
  }
  assert.ok(job.outputs.length > 0 || !isKept(job.plan), 'its output was not read');
  for (const output of job.outputs) {
    const rest = [...output];
    const parts = expected.map(({ length }) => rest.splice(0, length).sort());
    assert.deepEqual([...parts, rest], [...expected, []], `its output is ${output.join(' ')}`);
  }
}
