/**
 * The reporter of a process that test-batch.mjs runs. It sends the runner one line of JSON for each event, on file
 * descriptor 3, where the output of the tests cannot get between them.
 */
import { EventEmitter } from 'node:events';
import { writeSync } from 'node:fs';
import { inspect } from 'node:util';

/**
 * @typedef {{ started: string } | { ended: string } | { text: string } | { outcome: 'passed' | 'failed' | 'skipped', text: string }
 *   | { file: string }} Report
 */

/** Emits the name of a test file when all its results have been sent. */
export const reported = new EventEmitter();

/** @type {(report: Report) => void} */
const send = (report) => void writeSync(3, `${JSON.stringify(report)}\n`);

const isTotal = ({ nesting, message }) => nesting === 0 && /^\w+ [\d.]+$/.test(message);

/** @param {AsyncIterable<import('node:test/reporters').TestEvent>} events */
export default async function* report(events) {
  /** The suites and tests around the one that is being reported. The outermost is named after the file. */
  const path = [];
  for await (const { type, data } of events) {
    if (type === 'test:dequeue') send({ started: data.name });
    else if (type === 'test:complete') send({ ended: data.name });
    else if (type === 'test:start') path.splice(data.nesting, path.length, data.name);
    else if (type === 'test:diagnostic' && !isTotal(data)) {
      // Node reports an error that belongs to no running test as a diagnostic of the root, at the end.
      const isError = data.nesting === 0 && /^(Error|Warning): /.test(data.message);
      send(isError ? { outcome: 'failed', text: `✖ ${data.message}` } : { text: data.message });
    }
    if (type !== 'test:pass' && type !== 'test:fail') continue;

    const { error, duration_ms: ms } = data.details;
    const isSuite = data.details.type === 'suite';
    const name = `${[...path.slice(0, data.nesting), data.name].join(' > ')} (${Math.round(ms)} ms)`;
    if (data.skip || data.todo) {
      send({ outcome: 'skipped', text: `- ${name} # ${data.skip || data.todo}` });
    } else if (error === undefined) {
      if (!isSuite) send({ outcome: 'passed', text: `✔ ${name}` });
    } else if (!isSuite || error.failureType !== 'subtestsFailed') {
      send({ outcome: 'failed', text: `✖ ${name}\n${inspect(error.cause ?? error)}\n` });
    }
    if (data.nesting === 0) {
      send({ file: data.name });
      reported.emit(data.name);
    }
  }
  yield '';
}
