/** The fields of pushed items that filters look at. Each is extracted once, however many filters use it. */
import { pathOf } from '@lanemq/protocol';
import { fieldAt, findField, type PathStep, pathStep, textOf } from '../../codec/mod.ts';
import {
  type FieldValue,
  hasMessageId,
  type ItemLinks,
  idText,
  messageIdBytes,
  type Origin,
  type PushItems,
  pushSlice,
  type Run,
} from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import { utf8Text } from '../loop/text.ts';
import { uuidText } from '../reads/record-view.ts';

/** Undefined = the item has no such field. */
export type Column = (item: number, run: Run) => FieldValue | undefined;

const unread = Symbol('unread');

export class ItemFields {
  /** A payload could not be decrypted, so the results are void. */
  lacksKey = false;
  readonly #items: PushItems;
  readonly #links: ItemLinks;
  readonly #cipher: PayloadCipher | null;
  readonly #columns = new Map<string, Column>();
  readonly #plaintexts: Uint8Array[] = [];

  constructor(items: PushItems, cipher: PayloadCipher | null) {
    this.#items = items;
    this.#links = items.links as ItemLinks;
    this.#cipher = cipher;
  }

  column(field: string): Column {
    if (field === 'queue') return (_, { queue }) => queue.name;
    if (field === 'partition') return (_, { name }) => utf8Text(name);
    const known = this.#columns.get(field);
    if (known !== undefined) return known;
    const read = field === 'transactionId' ? (item: number) => this.transactionId(item) : this.json(field, false);
    const values = new Array<FieldValue | undefined | typeof unread>(this.#items.count).fill(unread);
    const column: Column = (item) => {
      if (values[item] === unread) values[item] = read(item);
      return values[item] as FieldValue | undefined;
    };
    this.#columns.set(field, column);
    return column;
  }

  transactionId(item: number): string {
    const { bytes, slices, messageIds } = this.#items;
    const start = slices[item * pushSlice.stride + pushSlice.idStart];
    if (start >= 0) return textOf(bytes, start, slices[item * pushSlice.stride + pushSlice.idEnd]);
    if (messageIds && hasMessageId(messageIds, item)) return uuidText(messageIds, item * messageIdBytes);
    const { originUs, originPid, index } = this.#links.origins[item] as Origin;
    return idText(this.#links.identity, originUs, originPid, index);
  }

  /** Reads `data`, `data.<path>` or `headers.<name>`. With `asKey`, numbers are returned as text. */
  json(field: string, asKey: boolean): (item: number) => FieldValue | undefined {
    const [root, ...names] = pathOf(field);
    const isData = root === 'data';
    const path: PathStep[] = names.map(pathStep);
    const slice = isData ? pushSlice.payloadStart : pushSlice.headersStart;
    const { slices } = this.#items;
    return (item) => {
      let { bytes } = this.#items;
      let start = slices[item * pushSlice.stride + slice];
      let end = slices[item * pushSlice.stride + slice + 1];
      if (isData && this.#items.encrypted?.[item]) {
        this.#plaintexts[item] ??= this.#decrypt(start, end);
        bytes = this.#plaintexts[item];
        start = 0;
        end = bytes.length;
      }
      const at = findField(bytes, start, end, path);
      return at < 0 ? undefined : fieldAt(bytes, at, end, asKey);
    };
  }

  #decrypt(start: number, end: number): Uint8Array {
    try {
      if (this.#cipher !== null) return this.#cipher.decrypt(this.#items.bytes, start, end);
    } catch {
      // A wrong key counts as none.
    }
    this.lacksKey = true;
    return new Uint8Array(0);
  }
}
