/** What happens when code reads a property that was not stored. */

const warnedMax = 100;
const warned = new Set<string | number>();

function isCalledByLibrary(getter: CallableFunction): boolean {
  const trace = { stack: '' };
  Object(Error).captureStackTrace?.(trace, getter);
  const frame = /^.*:\d+:\d+\)?$/m.exec(trace.stack)?.[0] ?? '';
  const [, ...packages] = frame.split(/[\\/]node_modules[\\/]/);
  return packages.length > 0 && !/^@?lanemq[\\/]/.test(packages.at(-1) as string);
}

/** Throws, except to a library: an ORM probes every relation of a row, and takes `undefined` for one that is not loaded. */
export function readMissing(key: string | number, getter: CallableFunction): undefined {
  const cause = 'it is a getter outside a step, threw, is too large or is not plain data';
  const message = `${key} was not stored: ${cause}. Copy what you need from it into a plain object`;
  if (!isCalledByLibrary(getter)) throw new TypeError(message);
  if (warned.has(key) || warned.size >= warnedMax) return;
  warned.add(key);
  Object(globalThis).process?.emitWarning?.(`lanemq: a library has read undefined, because ${message}`);
}
