/** Groups errors by their cause. */

/** A longer cause keeps its two ends, and a hash of the whole, so that it fits in a URL and still stands for one text. */
const endLength = 200;
/** Where the SDKs of JavaScript and Python begin one. */
const stackTrace = /\n +at |\n\nTraceback/;
const codeAfterWord =
  /(?:\bHTTP(?:\/\d(?:\.\d)?)?|status|code|error|errno|sqlstate|\b(?:signal|exit|with|got|said|returned|received|responded|replied|answered))["' :=(]{0,4}-?\d{1,5}/;
/** An HTTP error status, unless it follows a word, as in `order 404`. */
const bareStatus = /(?<![\w#./-]|[a-z] )(?:4[0-2]\d|431|451|5[0-2]\d)/;
/** What makes a number part of an ID, or a quantity. */
const notAQuantity = /(?![\w%]|[.,-]\d| (?:[mµn]?s|(?:milli)?seconds?|[KMG]i?B|bytes|items|rows|attempts|retries)\b)/;
const codeOrNumber = new RegExp(`((?:${codeAfterWord.source}|${bareStatus.source})${notAQuantity.source})|\\d+`, 'gi');

/** FNV-1a. */
function hashOf(text: string): string {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return (hash >>> 0).toString(36);
}

/**
 * Drops the stack trace of an error text, and replaces its ids, dates and numbers, so that equal causes have equal texts.
 * @param keepStatusCodes keeps the numbers that read as status, exit or error codes
 */
export function foldError(text: string, keepStatusCodes = false): string {
  const folded = text
    .split(stackTrace, 1)[0]
    .replace(/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|\b[0-9a-f]{20,}\b/gi, '<id>')
    .replace(/\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?/g, '<date>')
    .replace(keepStatusCodes ? codeOrNumber : /\d+/g, (_, code: unknown) => (typeof code === 'string' ? code : '<n>'))
    .trim();
  const cause =
    folded.length > 2 * endLength
      ? `${folded.slice(0, endLength)} …${hashOf(folded)}… ${folded.slice(-endLength)}`
      : folded;
  // A URL cannot hold half of a surrogate pair.
  return cause.replace(/\p{Surrogate}/gu, '').trim() || 'unknown';
}
