/**
 * The encoding of calls between brokers: JSON with tags for what JSON would lose, followed by the bytes of typed arrays.
 *
 *   u32 length of the JSON | JSON | attachments        (little-endian)
 *
 * A tagged value is `{"$": [tag, ...]}`. A typed array gives its offset among the attachments and its length, in bytes.
 */

export const callType = 'application/x-lanemq-call';

/** Precedes the name of a call for a scoped token, so that a broker that would ignore the scope rejects the call. */
export const scopedCallPrefix = 'scoped:';

const arrayTypes = {
  u8: Uint8Array,
  u16: Uint16Array,
  u32: Uint32Array,
  i32: Int32Array,
  f32: Float32Array,
  f64: Float64Array,
};
const arrayEntries = Object.entries(arrayTypes);

/** Returns the object itself if nothing changes, as in most of a heartbeat. */
function mapFields(object: object, change: (value: unknown) => unknown): object {
  const fields = object as Record<string, unknown>;
  let mapped = fields;
  for (const name of Object.keys(fields)) {
    const changed = change(fields[name]);
    if (changed === fields[name]) continue;
    if (mapped === fields) mapped = { ...fields };
    mapped[name] = changed;
  }
  return mapped;
}

function mapItems(items: readonly unknown[], change: (value: unknown) => unknown): readonly unknown[] {
  return items.every((item) => typeof item === 'string') ? items : items.map(change);
}

export function encodeCall(message: unknown): Buffer {
  const attachments: Uint8Array[] = [];
  let attached = 0;
  const tag = (value: unknown): unknown => {
    if (value === undefined) return { $: ['undefined'] };
    if (typeof value === 'bigint') return { $: ['bigint', String(value)] };
    if (typeof value === 'number' && !Number.isFinite(value)) return { $: ['number', String(value)] };
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return mapItems(value, tag);
    if (value instanceof Map) return { $: ['map', tag([...value])] };
    if (value instanceof Set) return { $: ['set', tag([...value])] };
    if (!ArrayBuffer.isView(value))
      return '$' in value ? { $: ['object', tag(Object.entries(value))] } : mapFields(value, tag);
    const [name] = arrayEntries.find(([, type]) => value instanceof type) ?? [];
    if (name === undefined) throw new TypeError(`a ${value.constructor.name} cannot be sent to another broker`);
    attachments.push(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
    attached += value.byteLength;
    return { $: [name, attached - value.byteLength, value.byteLength] };
  };
  const head = Buffer.from(`size${JSON.stringify(tag(message))}`);
  head.writeUInt32LE(head.length - 4);
  return Buffer.concat([head, ...attachments]);
}

/** The result shares no memory with `bytes`. Throws if they are malformed. */
export function decodeCall(bytes: Uint8Array): unknown {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const end = 4 + buffer.readUInt32LE(0);
  const untag = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return mapItems(value, untag);
    if (!('$' in value)) return mapFields(value, untag);
    const [tag, content, length] = value.$ as [string, number, number];
    if (tag === 'undefined') return undefined;
    if (tag === 'bigint') return BigInt(content);
    if (tag === 'number') return Number(content);
    if (tag === 'map') return new Map(untag(content) as []);
    if (tag === 'set') return new Set(untag(content) as []);
    if (tag === 'object') return Object.fromEntries(untag(content) as []);
    const copy = new Uint8Array(buffer.subarray(end + content, end + content + length));
    if (!Object.hasOwn(arrayTypes, tag) || copy.length !== length) throw new Error(`invalid attachment "${tag}"`);
    return new arrayTypes[tag as keyof typeof arrayTypes](copy.buffer);
  };
  return untag(JSON.parse(buffer.toString('utf8', 4, end)));
}
