/** Finds the messages that the `link` operations of a transaction name. The links are then decided as pushed items. */
import { limits } from '@lanemq/protocol';
import { type SentLink, textOf } from '../../codec/mod.ts';
import {
  findPartition,
  findQueue,
  isGone,
  type NeedsLoad,
  needsLoad,
  type PushItems,
  pushSlice,
  type Refusal,
  type RolledBack,
} from '../../core/mod.ts';
import { slotOfName } from '../changes/names.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Text } from '../loop/text.ts';
import { copyMessage, linkItems, type StoredMessage } from './stored-messages.ts';

function rolledBack(reason: 'source_gone' | 'source_mismatch' | 'too_large', item: number): RolledBack {
  return { ok: true, isCommitted: false, wasDone: false, wasPushed: false, reason, item };
}

export class TransactionLinks {
  readonly #session: Session;
  readonly #links: readonly SentLink[];
  /** By item. They are kept between decisions, since their blocks may never be in memory together. */
  readonly #messages: (StoredMessage | undefined)[] = [];
  #bytes = 0;

  constructor(session: Session, links: readonly SentLink[]) {
    this.#session = session;
    this.#links = links;
  }

  /** `items` has a placeholder for each link, with its target and headers. */
  resolve(items: PushItems): PushItems | RolledBack | Refusal | NeedsLoad {
    const { state, access } = this.#session;
    const loading = new Set<number>();
    for (const link of this.#links) {
      const { item, offset } = link;
      let message = this.#messages[item];
      if (message === undefined) {
        const slot = this.#slotOf(link);
        if (slot < 0 || offset >= state.partitions.nextOffset[slot]) return rolledBack('source_gone', item);
        const pid = state.partitions.pid[slot];
        if (isGone(state, { originPid: pid, originOffset: offset })) return rolledBack('source_gone', item);
        const block = loading.has(pid) ? undefined : access.open(slot, pid, offset);
        if (block === undefined) {
          loading.add(pid);
          continue;
        }
        message = withHeaders(copyMessage(state.identity, block, offset), items, item);
        this.#messages[item] = message;
        this.#bytes += message.payload.length + message.headers.length + message.transactionId.length;
      }
      if (isGone(state, message)) return rolledBack('source_gone', item);
      if (utf8Text(message.transactionId) !== link.transactionId) return rolledBack('source_mismatch', item);
      if (this.#bytes + items.bytes.length > limits.appendBytesMax) return rolledBack('too_large', item);
      if (message.headers.length > limits.headersBytesMax) {
        const text = `bad transaction: the merged headers of a link exceed ${limits.headersBytesMax} bytes`;
        return { ok: false, code: 'bad_body', message: text };
      }
    }
    if (loading.size > 0) return needsLoad;
    const messages = this.#messages.map((message) => message && this.#copyIfRemoved(message));
    const exposed = messages.findIndex(
      (message, item) =>
        message &&
        !message.isEncrypted &&
        !message.isCopy &&
        findQueue(this.#session.context, targetOf(items, item))?.options.encryptionEnabled,
    );
    if (exposed >= 0) {
      const text = `queue ${targetOf(items, exposed)} has encryptionEnabled, but the linked payload is stored unencrypted: push a copy instead`;
      return { ok: false, code: 'bad_body', message: text };
    }
    return linkItems(this.#session, messages, items);
  }

  /** A message that only a dead letter keeps would vanish with it. */
  #copyIfRemoved(message: StoredMessage): StoredMessage {
    const { state } = this.#session;
    const { originPid, originOffset } = message;
    return state.isKept(state.slotOf(originPid), originPid, originOffset) ? message : { ...message, isCopy: true };
  }

  #slotOf({ source }: SentLink): number {
    const { context } = this.#session;
    if (typeof source === 'number') return findPartition(context, source, 'read');
    const queue = findQueue(context, source.queue)?.forGroup(source.group);
    return queue === undefined ? -1 : slotOfName(this.#session, queue, source.partition);
  }
}

function targetOf({ bytes, slices }: PushItems, item: number): string {
  const s = item * pushSlice.stride;
  return textOf(bytes, slices[s + pushSlice.queueStart], slices[s + pushSlice.queueEnd]);
}

function withHeaders(message: StoredMessage, { bytes, slices }: PushItems, item: number): StoredMessage {
  const s = item * pushSlice.stride;
  const sent = textOf(bytes, slices[s + pushSlice.headersStart], slices[s + pushSlice.headersEnd]);
  if (sent === '') return message;
  const merged: object = { ...JSON.parse(utf8Text(message.headers) || '{}'), ...JSON.parse(sent) };
  return { ...message, headers: utf8(JSON.stringify(merged)) };
}
