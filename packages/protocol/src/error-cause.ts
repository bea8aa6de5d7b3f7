/** Groups errors by their cause. */

const shownLengthMax = 120;
/** Where the SDKs of JavaScript and Python begin one. */
const stackTrace = /\n +at |\n\nTraceback/;
/** A number, unless the words before it say that it is an HTTP status code. */
const statusOrNumber =
  /(\b(?:HTTP(?:\/\d(?:\.\d)?| error)?|status(?:[ _]?code)?|response code)["' :=(]{0,4}[1-5]\d\d\b)|\d+/gi;

/** Drops the stack trace of an error text, and replaces its ids, dates and numbers, so that equal causes have equal texts. */
export function foldError(text: string, keepStatusCodes = false): string {
  const folded = text
    .slice(0, 4 * shownLengthMax)
    .split(stackTrace, 1)[0]
    .replace(/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|\b[0-9a-f]{20,}\b/gi, '<id>')
    .replace(/\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?/g, '<date>')
    .replace(statusOrNumber, (match, status?: string) =>
      status === undefined ? '<n>' : keepStatusCodes ? status : match.replace(/\d+/g, '<n>'),
    );
  // A cause is sent back in URLs, which cannot hold half of a surrogate pair.
  return (
    folded
      .slice(0, shownLengthMax)
      .replace(/\p{Surrogate}/gu, '')
      .trim() || 'unknown'
  );
}
