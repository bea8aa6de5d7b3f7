/** Reduces a source map to one position per generated line, which is a fifth of its size and enough for stack traces. */
import { SourceMap } from 'node:module';

const digits = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

/** @type {(bits: number) => string} */
const base64 = (bits) => (bits < 32 ? digits[bits] : digits[32 | (bits & 31)] + base64(bits >> 5));

/** @type {(value: number) => string} */
const vlq = (value) => base64(value < 0 ? 1 - 2 * value : 2 * value);

/** @type {(map: string, code: string) => string} */
export function lineMap(map, code) {
  const { version, sources, mappings } = JSON.parse(map);
  const full = new SourceMap({ version, sources, mappings });
  let previous = [0, 0, 0];
  const lines = code.split('\n').map((text, line) => {
    const { generatedLine, originalSource, originalLine, originalColumn } = full.findEntry(line, text.search(/\S|$/));
    if (generatedLine !== line) return '';
    const position = [sources.indexOf(originalSource), originalLine, originalColumn];
    const deltas = position.map((value, i) => value - previous[i]);
    previous = position;
    return [0, ...deltas].map(vlq).join('');
  });
  return JSON.stringify({ version, sources, names: [], mappings: lines.join(';') });
}
