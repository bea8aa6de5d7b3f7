/**
 * Notes in the audit log who was refused access, and why: without a valid token, without the right, or as a foreign web page.
 *
 * Strangers decide how many such requests there are. So the first one of a source is noted at once, and how many more there were
 * once a minute. Beyond a number of sources, all others count as one.
 */

import { limits } from '@lanemq/protocol';
import { defaultTenantName, type Refusal, refusedAction } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { AuditNote, auditText, defaultCaller, type Engine } from '../../engine/mod.ts';
import type { RefusedRequests } from '../../routing/operations.ts';
import type { ClientRequest } from '../exchange/client-request.ts';
import type { RefusedRequest } from '../thread-messages.ts';
import type { Identity } from './identity.ts';
import { notedPath } from './noted-request.ts';

const sumEveryMs = 60_000;
/** Time for the last notes. */
const closeMs = 1000;

const tooMany = { ok: false, message: 'too many sources to record individually' } as const;

/** A source of refused requests: one caller or address, with one reason. */
interface Source {
  readonly tenant: number;
  /** Where the audit log of the tenant is; null = in the first shard. */
  readonly place: { readonly shard: number; readonly name: string } | null;
  readonly refusal: Refusal;
  /** Null = several, as with the address. */
  readonly subject: string | null;
  readonly address: string | null;
  /** Method and target of its last request. */
  method: string;
  target: string;
  /** Requests that are not in the audit log yet. */
  count: number;
}

/** Where notes go that are not for this thread's shard. */
interface OtherThreads {
  readonly shards: { noteRefused(shard: number, requests: RefusedRequests): Promise<boolean> } | null;
  /** Given on a thread beside the main one, which notes all. */
  readonly listener: { noteRefused(request: RefusedRequest): void } | null;
}

export class RefusalNotes {
  readonly #engine: Engine;
  readonly #others: OtherThreads;
  /** By tenant and code, then by caller and reason. */
  readonly #sources = new Map<string, Map<string, Source>>();
  /** Notes that are being written. */
  readonly #writing = new Set<Promise<void>>();
  #timer: NodeJS.Timeout | null = null;

  constructor(engine: Engine, others: OtherThreads) {
    this.#engine = engine;
    this.#others = others;
  }

  add(
    { identity, request, caller }: { identity: Identity; request: ClientRequest; caller: Caller },
    refusal: Refusal,
  ): void {
    const { subject, tenant } = identity;
    const { clientAddress: address, method = '', url: target = '' } = request;
    const refused = { subject, tenant, address, method, target, refusal };
    if (this.#others.listener !== null) this.#others.listener.noteRefused(refused);
    else this.note(refused, caller);
  }

  note({ subject, tenant: name, address, method, target, refusal }: RefusedRequest, caller = defaultCaller): void {
    const { code, message } = refusal;
    const named = name === null || !this.#engine.isServing ? undefined : this.#engine.tenants.callerOf(name);
    const { tenant } = named ?? (caller.tenant > 0 ? caller : defaultCaller);
    const home = name === null || named?.shard === undefined ? null : { shard: named.shard, name };
    // A follower parses the bodies of tenants with spread queues, and so refuses some itself.
    const isFollower = code === 'scope_denied' && !this.#engine.isServing;
    const place = isFollower ? { shard: caller.shard ?? 0, name: name ?? defaultTenantName } : home;
    const kind = `${isFollower ? name : tenant} ${code}`;
    const alike = this.#sources.get(kind) ?? new Map<string, Source>();
    this.#sources.set(kind, alike);
    // A foreign page chooses what the reason quotes.
    const reason = code === 'foreign_request' ? '' : message;
    const own = `${subject ?? address} ${reason}`;
    const key = alike.has(own) || alike.size < limits.auditRefusalSourcesMax ? own : '';
    const source = alike.get(key);
    if (source !== undefined) {
      Object.assign(source, { method, target });
      source.count++;
      return;
    }
    const known =
      key === '' ? { refusal: { ...tooMany, code }, subject: null, address: null } : { refusal, subject, address };
    const first: Source = { tenant, place, ...known, method, target, count: 1 };
    alike.set(key, first);
    this.#write(first);
    this.#timer ??= setTimeout(() => this.sum(), sumEveryMs).unref();
  }

  /** Notes the requests since the last note. Sources without any are forgotten. */
  sum(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    for (const [kind, alike] of this.#sources) {
      for (const [key, source] of alike) {
        if (source.count > 0) this.#write(source);
        else alike.delete(key);
      }
      if (alike.size === 0) this.#sources.delete(kind);
    }
    if (this.#sources.size > 0) this.#timer = setTimeout(() => this.sum(), sumEveryMs).unref();
  }

  #write(source: Source): void {
    const written = this.#note(source).finally(() => this.#writing.delete(written));
    this.#writing.add(written);
  }

  async #note(source: Source): Promise<void> {
    // The next sum has them, if this broker decides by then.
    if (!this.#engine.isServing && source.place === null) return;
    const { tenant, place, refusal, subject, address, method, target, count } = source;
    source.count = 0;
    // If a log is being opened again, the next sum has them.
    const keep = (): void => {
      source.count += count;
    };
    const facts = {
      action: refusedAction,
      method,
      path: notedPath(target),
      subject,
      address,
      outcome: refusal.code,
      reason: auditText(refusal.message),
    };
    if (place !== null) {
      const refused = { tenant: place.name, facts, count };
      const isNoted = await this.#others.shards?.noteRefused(place.shard, refused).catch(() => false);
      if (isNoted !== true) keep();
      return;
    }
    const audit = new AuditNote(facts);
    audit.add('requests', count);
    await new Promise<void>((resolve) => {
      this.#engine.tenants.note({
        caller: { tenant, audit },
        encode: () => undefined,
        send: (failure) => {
          if (failure !== null) keep();
          resolve();
        },
      });
    });
  }

  /** Notes what is left, and stops. Resolves when that is done, or a shard takes too long. */
  async close(): Promise<void> {
    this.sum();
    if (this.#timer !== null) clearTimeout(this.#timer);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, closeMs).unref();
    });
    await Promise.race([Promise.all(this.#writing), late]);
    clearTimeout(timer);
  }
}
