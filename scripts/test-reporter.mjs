/**
 * The reporter of a process that test-batch.mjs runs. It sends the runner one line of JSON for each event, on file
 * descriptor 3, where the output of the tests cannot get between them.
 */
import { EventEmitter } from 'node:events';
import { writeSync } from 'node:fs';
import { inspect } from 'node:util';

/**
 * @typedef {object} Report
 * @property {string} [loading] The file that runs from now on.
 * @property {string} [started] A test or suite that has started.
 * @property {string} [ended] One that has ended.
 * @property {'passed' | 'failed' | 'skipped'} [outcome] To be counted.
 * @property {string} [text] To be printed.
 * @property {string} [error] To be printed if the process ends before it has reported the failure.
 * @property {true} [isFinal] The process has reported all that it had to.
 */

/** Emits the name of a test file when all its results have been sent. */
export const reported = new EventEmitter();

/** @param {Report} report */
export function send(report) {
  // Some versions of Node set the exit code only at the end, and test-batch.mjs reads it after each file.
  if (report.outcome === 'failed') process.exitCode = 1;
  // JSON leaves the Unicode line separators as they are, and readline would split at them.
  const line = JSON.stringify(report).replace(/[\u2028\u2029]/g, (mark) => `\\u${mark.charCodeAt(0).toString(16)}`);
  writeSync(3, `${line}\n`);
}

const textOf = (error) => inspect(error.cause ?? error);
const isTotal = ({ nesting, message }) => nesting === 0 && /^\w+ [\d.]+$/.test(message);

/** @param {AsyncIterable<import('node:test/reporters').TestEvent>} events */
export default async function* report(events) {
  /** The suites and tests around the one that is being reported. The outermost is named after the file. */
  const path = [];
  for await (const { type, data } of events) {
    if (type === 'test:dequeue') send({ started: data.name });
    else if (type === 'test:complete')
      send({ ended: data.name, error: data.details.error && textOf(data.details.error) });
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
    if (data.todo || (data.skip && error === undefined)) {
      send({ outcome: 'skipped', text: `- ${name} # ${data.skip || data.todo}` });
    } else if (error === undefined) {
      if (!isSuite) send({ outcome: 'passed', text: `✔ ${name}` });
    } else if (!isSuite || error.failureType !== 'subtestsFailed') {
      send({ outcome: 'failed', text: `✖ ${name}\n${textOf(error)}\n` });
    }
    if (data.nesting === 0) reported.emit(data.name);
  }
  send({ isFinal: true });
  yield '';
}
