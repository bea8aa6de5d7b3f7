/** Those who have sent requests to this thread, as the main thread has introduced them. The other end is introductions.ts. */

import { createHash } from 'node:crypto';
import { errorTable, type Role } from '@lanemq/protocol';
import { Grants, type Refusal } from '../../core/mod.ts';
import type { ClientRequest } from '../exchange/client-request.ts';
import type { Introduction } from '../thread-messages.ts';
import type { Identifier, Identity } from './identity.ts';
import { tenantHeader } from './tenancy.ts';

/** Most senders that are remembered; then all are forgotten. */
const sendersMax = 10_000;

/** The main thread is asked again after this time whether it still knows a sender. */
const checkEveryMs = 1000;
/** For so long a sender is known by the last answer. After that the main thread looks at his requests, until it has answered. */
const confirmedForMs = 2000;

class KnownSender implements Identity {
  readonly subject: string | null;
  readonly roles: ReadonlySet<Role>;
  readonly grants: Grants | undefined;
  readonly tenant: string;
  readonly expiresAtMs: number;
  /** Why the sender may do nothing any more; null = he may. */
  end: Refusal | null = null;
  /** Times of the last question about the sender and of its answer, in milliseconds of the monotonic clock. */
  askedAtMs = performance.now();
  confirmedAtMs = this.askedAtMs;
  /** The headers by which he is known. */
  readonly headers: readonly string[];

  constructor({ subject, roles, grants, tenant, expiresAtMs }: Introduction, headers: readonly string[]) {
    this.headers = headers;
    this.subject = subject;
    this.roles = new Set(roles);
    this.grants = grants && new Grants(grants);
    this.tenant = tenant;
    this.expiresAtMs = expiresAtMs;
  }
}

type Ask = (headers: readonly string[]) => Promise<Introduction | Refusal | null>;

export interface SenderSource {
  /** False = nobody needs a token. */
  readonly asksForTokens: boolean;
  /** True = a header names the tenant. */
  readonly trustsTenantHeader: boolean;
  /** Asks the main thread who sends requests with these headers. */
  readonly ask: Ask;
  /** Takes what is said about the tenant of a new sender. False = that is out of date. */
  readonly accept: (introduction: Introduction) => boolean;
}

export class KnownSenders implements Pick<Identifier, 'isStrict' | 'endOf'> {
  readonly isStrict: boolean;
  readonly #source: SenderSource;
  /** Headers by which senders are told apart, in lower case. */
  readonly #tellingNames: ReadonlySet<string>;
  /** By a hash of these headers. */
  readonly #byHeaders = new Map<string, KnownSender>();
  /** The same senders by the fields of requests: those of one connection that send the same head share them. */
  #byFields = new WeakMap<readonly string[], KnownSender>();

  constructor(source: SenderSource) {
    this.#source = source;
    this.isStrict = source.asksForTokens;
    this.#tellingNames = new Set([
      ...(source.asksForTokens ? ['authorization'] : []),
      ...(source.trustsTenantHeader ? [tenantHeader] : []),
    ]);
  }

  /** Finds the sender of a request. Undefined = the main thread has to be asked. */
  find({ rawHeaders }: Pick<ClientRequest, 'rawHeaders'>): Identity | undefined {
    let sender = this.#byFields.get(rawHeaders);
    if (sender === undefined) {
      sender = this.#byHeaders.get(keyOf(this.#tellingHeaders(rawHeaders)));
      if (sender === undefined) return undefined;
      this.#byFields.set(rawHeaders, sender);
    }
    const isCurrent = this.endOf(sender) === null && performance.now() - sender.confirmedAtMs < confirmedForMs;
    return isCurrent && Date.now() < sender.expiresAtMs ? sender : undefined;
  }

  /** These headers of a request: names and values in turn. */
  #tellingHeaders(rawHeaders: readonly string[]): string[] {
    const found: string[] = [];
    for (let i = 0; i < rawHeaders.length; i += 2) {
      if (this.#tellingNames.has(rawHeaders[i].toLowerCase())) found.push(rawHeaders[i], rawHeaders[i + 1]);
    }
    return found;
  }

  /** Asks the main thread for the sender of a request. Resolves with his refusal, or null: then `find` may know him. */
  async meet({ rawHeaders }: Pick<ClientRequest, 'rawHeaders'>): Promise<Refusal | null> {
    const headers = this.#tellingHeaders(rawHeaders);
    const answer = await this.#source.ask(headers);
    if (answer === null) return null;
    if ('code' in answer) return answer;
    if (this.#source.accept(answer)) {
      if (this.#byHeaders.size >= sendersMax) this.forgetAll();
      this.#byHeaders.set(keyOf(headers), new KnownSender(answer, headers));
    }
    return null;
  }

  /** Asks whether a sender may still do what he could. */
  #check(sender: KnownSender): void {
    sender.askedAtMs = performance.now();
    this.#source.ask(sender.headers).then(
      (answer) => {
        if (answer === null) return;
        if (!('code' in answer)) sender.confirmedAtMs = performance.now();
        // Others say only that he cannot be looked at now.
        else if (!errorTable[answer.code].retriable) {
          sender.end = answer;
          this.#forgetIf((each) => each === sender);
        }
      },
      () => undefined,
    );
  }

  /** The main thread is asked anew for each sender of this tenant. */
  forget(tenant: string): void {
    this.#forgetIf((sender) => sender.tenant === tenant);
  }

  forgetAll(): void {
    this.#forgetIf(() => true);
  }

  #forgetIf(isMeant: (sender: KnownSender) => boolean): void {
    this.#byFields = new WeakMap();
    for (const [key, sender] of this.#byHeaders) if (isMeant(sender)) this.#byHeaders.delete(key);
  }

  endOf(identity: Identity): Refusal | null {
    if (!(identity instanceof KnownSender)) return null;
    if (performance.now() - identity.askedAtMs > checkEveryMs) this.#check(identity);
    return identity.end;
  }
}

function keyOf(headers: readonly string[]): string {
  return headers.length === 0 ? '' : createHash('sha256').update(headers.join('\n')).digest('base64');
}
