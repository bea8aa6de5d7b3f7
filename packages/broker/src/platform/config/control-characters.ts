/** Escapes control characters, so that names and payloads can neither steer a terminal nor forge a line. */

/** The notation of JSON: text that was JSON stays JSON, with the same value. */
function escaped(character: string): string {
  return character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** One line without control or invisible formatting characters. */
export function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, escaped);
}

/** As `oneLine`, except that the frames of a stack trace keep their indented lines. */
export function logText(text: string): string {
  return text
    .split(/\n(?= {4}at )/)
    .map(oneLine)
    .join('\n');
}

/** Escapes the control characters that `JSON.stringify` leaves: U+009B acts like `ESC [`. */
export function terminalJson(json: string): string {
  return json.replace(/[\u007f-\u009f]/g, escaped);
}
