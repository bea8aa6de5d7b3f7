/**
 * Names of the keys in which stream queries live.
 *
 *   queen-streams             for each query `NAME`, with what it is; `U+001F NUMBER` and `U+001F "GROUP" NAME`, with its name
 *   queen-streams.NUMBER      its state: `PID U+001F KEY` of one partition, `U+001F KEY` of the whole query; and `late`, a counter
 *
 * The number is the stamp of the query's registration, in base 36.
 */
export const streamNamespace = 'queen-streams';
const separator = '\x1f';
export const stateStart: string = `${streamNamespace}.`;

/** Key that leads from the number of a query to its name. */
export function streamNumberKey(number: number): string {
  return separator + number.toString(36);
}

/** Key that leads from a consumer group to the query that reads with it. With the name '' the keys of all its queries begin so. */
export function streamGroupKey(group: string, name: string): string {
  return separator + JSON.stringify(group) + name;
}

/** True for the name of a query in a list of keys, false for a number or a group. */
export function isStreamName(key: string): boolean {
  return !key.startsWith(separator);
}

export function stateNamespace(number: number): string {
  return stateStart + number.toString(36);
}

/** Beginning of the keys of one partition, or of the whole query for `pid` null. */
export function stateScope(pid: number | null): string {
  return (pid ?? '') + separator;
}

/** State of streams changes with every batch of messages. No watch is told of it. */
export function isStreamState(namespace: string): boolean {
  return namespace.startsWith(stateStart);
}
