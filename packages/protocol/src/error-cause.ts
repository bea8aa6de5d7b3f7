/** Groups errors by their cause. */

/** A longer cause keeps its two ends, and a hash of the whole, so that it fits in a URL and still stands for one text. */
const endLength = 200;
/**
 * The class and message of each chained error stay. It matches, in this order:
 * - a frame of JavaScript or Java, of which the last may be cut
 * - Python's sentence between two chained exceptions
 * - Python's last traceback with its end, which repeats the first line, or else only the frames of an earlier or quoted one
 */
const stackTrace =
  /\n[ \t]+(?:at .*|a?t?$)|\n\n(?:.*above exception.*|Traceback(?:(?![\s\S]*?\n(?: +at |\nTraceback|\n.*above exception))[\s\S]*|.*(?:\n .*)*))/g;
const codeAfterWord =
  /(?<=(?:\bHTTP(?:\/\d(?:\.\d)?)?|status|code|error|errno|sqlstate|\b(?:signal|exit|with|returned))["' :=(]{0,4}-?)(?:\d{1,5}|\d\dP\d\d|0x\w+)/;
/** The codes of Oracle, MongoDB and Prisma, and the version of HTTP. */
const codeAfterPrefix = /(?<=\b(?:ORA-|E|P))\d{4,5}|(?<=\bHTTP\/)\d(?:\.\d)?/;
/** An HTTP error status, unless it follows a name for an ID. A wrong match only splits a cause, but a missed one merges two. */
const bareStatus = /(?<![\w#./-]|(?:id|order|invoice|user|item|job|row|line) )(?:4[0-2]\d|431|451|5[0-2]\d)/;
/** What makes a number part of an ID, or a quantity. */
const notAQuantity = /(?![\w%]|[.,-]\d| (?:[mµn]?s|(?:milli)?seconds?|[KMG]i?B|bytes|items|rows|attempts|retries)\b)/;
const codes = [codeAfterWord, codeAfterPrefix, bareStatus].map(({ source }) => source).join('|');
/** It looks for the words around a number only at a digit, which is much faster. */
const codeOrNumber = new RegExp(`(?=\\d)(?:((?:${codes})${notAQuantity.source})|\\d+)`, 'gi');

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
    .replace(stackTrace, '')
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
