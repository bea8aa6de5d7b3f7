/** The `error.type` of a span: the code of a `LaneError`, else the error's name or class. `_OTHER` is OpenTelemetry's fallback. */
export function errorTypeOf(error: unknown): string {
  try {
    const { name, code, constructor: type } = Object(error);
    if (typeof name !== 'string' || name === '') return '_OTHER';
    if (name === 'LaneError') return code;
    // A subclass inherits the name `Error` unless it sets its own.
    return (name === 'Error' && type?.name) || name;
  } catch {
    // A handler can throw an object whose getters throw.
    return '_OTHER';
  }
}
