/** POST /api/v1/push */

import { binaryForms, errorTable, limits } from '@lanemq/protocol';
import { conflictRefusal, pushCountsJson, writePushAnswer, writePushRuns } from '../../answers/mod.ts';
import { ByteWriter, isBinaryPush, type ScannedPush, unpackedPushBytes, wantsPushCounts } from '../../codec/mod.ts';
import type { PushItems, PushOutcome, Refusal } from '../../core/mod.ts';
import { largePushItems, type Reply } from '../../engine/mod.ts';
import { refuseAccess } from '../access/challenge.ts';
import { mayUse, scopeDenied, stamp } from '../access/identity.ts';
import type { Call } from '../call.ts';
import { pieceBytes, pieceCapacity } from '../exchange/answer-pieces.ts';
import { prefers } from '../exchange/client-request.ts';
import { jsonType } from '../exchange/exchange.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { PushingExchange, parsedItemBytes } from '../exchange/pushing-exchange.ts';
import { scanPush } from '../exchange/scan-body.ts';
import type { ReadRequest } from '../gates.ts';

const nothingPushed: Uint8Array = Buffer.from('[]');

/** Items of a large push that are answered between two checks whether the piece is full. */
const itemsAtOnce = 128;

/** The shortest item: a length and one digit, or `{"queue":"q"},`. */
const itemBytesMin = { binary: 5, json: 14 } as const;

export function push(call: Call): void {
  new PushExchange(call).start();
}

class PushExchange extends PushingExchange implements Reply<PushOutcome> {
  protected override readonly timedAs = 'push';
  protected readonly bodyName = 'bad push body';
  protected readonly badBodyCode = 'bad_body';
  #items: PushItems | null = null;
  #answer: Uint8Array = nothingPushed;
  #answerType: string = jsonType;
  #status = 201;
  /** What precedes the results if a partition has a conflict. With `required: false`, the other partitions are stored. */
  #conflictHead: Uint8Array | null = null;
  /** Outcome of a large push, whose answer is written only when it may be sent. */
  #outcome: PushOutcome | null = null;
  /** The client wants counts instead of a result for each item. */
  #wantsCounts = false;
  /** The client reads the binary answer. */
  #takesRuns = false;
  /** JSON results of a push that was refused in part. */
  #partialResults: readonly Uint8Array[] | null = null;
  #leaveIntake: (() => void) | null = null;

  protected override releaseBody(): void {
    super.releaseBody();
    this.#leaveIntake?.();
  }

  protected override isBinary(body: Uint8Array): boolean {
    return isBinaryPush(body);
  }

  protected override unpackedBytes(body: Uint8Array): number {
    return isBinaryPush(body) ? unpackedPushBytes(body) : 0;
  }

  protected received(body: Uint8Array): void {
    const isBinary = isBinaryPush(body);
    if (isBinary) {
      this.#wantsCounts = wantsPushCounts(body);
      this.#takesRuns = prefers(this.call.request, binaryForms.pushed);
    }
    const bytes = body.length + this.partsBytes;
    const itemsMax = Math.min(bytes / itemBytesMin[isBinary ? 'binary' : 'json'], limits.pushItemsMax);
    // The number of items is known only once their memory is taken. Until then, a large body is charged for as many as it can hold,
    // and a small one for what its items usually take, so that it need not wait for the budget again after the intake.
    this.reserve(this.isSmall ? bytes : Math.ceil(itemsMax) * parsedItemBytes, () => this.#scan(body, isBinary));
  }

  #scan(body: Uint8Array, isBinary: boolean): void {
    if (body.length + this.partsBytes < largeBodyBytes) {
      const isPassed = isBinary && this.services.placement?.passesBinaryPush(this.#read(body));
      if (isPassed) return;
      const { intake } = this.services;
      const start = (done: () => void): void => {
        this.#leaveIntake = done;
        this.guarded(() => this.#scanHere(body));
      };
      if (intake === null) this.#scanHere(body);
      else intake.take(this.caller.tenant, body.length + this.partsBytes, start);
      return;
    }
    const { engine, largeBodies } = this.services;
    this.afterScan(largeBodies.scan('push', body, engine.identity), (scanned) => {
      if (scanned.ok) this.keepMemory(scanned.items.bytes, scanned.items.slices, scanned.items.hashes);
      this.#push(scanned);
    });
  }

  #scanHere(body: Uint8Array): void {
    const scanned = scanPush(body);
    if (scanned.ok && scanned.items.frames !== undefined) this.keepMemory(scanned.items.bytes);
    this.#push(scanned, body);
  }

  #read(body: Uint8Array): ReadRequest {
    return { exchange: this, body, answered: () => this.releaseBody() };
  }

  /** @param body missing = the thread that reads large bodies has taken it */
  #push(scanned: ScannedPush, body?: Uint8Array): void {
    if (!scanned.ok) {
      this.failBody(scanned.message);
      return;
    }
    if (!this.authorize(scanned.items)) return;
    if (scanned.items.ignoresMaxSize && !this.#authorizeIgnoreMaxSize()) return;
    const { placement, supervisor, traffic } = this.services;
    placement?.describePush(this.call, scanned.items);
    if (body !== undefined && placement?.passesPush(scanned.items, this.#read(body))) {
      // Its shard has an intake too.
      this.#leaveIntake?.();
      return;
    }
    if (scanned.items.count === 0) {
      this.releaseBody();
      if (this.#wantsCounts) this.answerValue(201, pushCountsJson({ count: 0, statuses: new Uint8Array(0) }));
      else this.answerJson(201, nothingPushed);
      return;
    }
    const { items } = scanned;
    stamp(items, this.call.identity);
    this.admitItems(items, this.#wantsCounts, () => {
      this.#items = items;
      supervisor.handedOver(this);
      traffic.push(items, this);
    });
    // The room that it waits for may belong to pushes that wait in the intake, for its place there.
    if (this.isWaitingForRoom) this.#leaveIntake?.();
  }

  /** Jobs that wait for their children may have filled the backlog, so workers may exceed it. False: refused. */
  #authorizeIgnoreMaxSize(): boolean {
    const { identity } = this.call;
    if (mayUse(identity, 'read-write') || identity.grants?.missingAny('consume') === null) return true;
    this.releaseBody();
    refuseAccess(this, scopeDenied('a consume grant, for ignoreMaxSize'));
    return false;
  }

  encode(outcome: PushOutcome): void {
    const items = this.#items;
    if (items === null || this.answered) return;
    if (this.#wantsCounts) {
      this.#answer = Buffer.from(JSON.stringify(pushCountsJson(outcome)));
      this.keepResponse(201, this.#answer);
      return;
    }
    const conflict = conflictRefusal(items, outcome);
    if (conflict !== null) {
      const { code, message, facts } = conflict;
      this.#status = errorTable[code].status;
      this.#conflictHead = Buffer.from(`${JSON.stringify({ error: message, code, ...facts }).slice(0, -1)},"results":`);
    }
    if (outcome.count > largePushItems) {
      this.#outcome = outcome;
      return;
    }
    const { anyIdentity, writer, times } = this.services;
    writer.reset();
    const takesRuns = this.#takesRuns && this.caller.request?.wantsResponse !== true;
    if (takesRuns && writePushRuns(writer, anyIdentity, outcome)) this.#answerType = binaryForms.pushed;
    else writePushAnswer(writer, anyIdentity, times, items, outcome);
    this.#answer = this.services.takeAnswer();
    if (conflict !== null) this.#answer = Buffer.concat(this.#body([this.#answer]));
    this.keepResponse(this.#status, this.#answer);
    this.#items = null;
  }

  #body(results: Uint8Array[]): Uint8Array[] {
    return this.#conflictHead === null ? results : [this.#conflictHead, ...results, Buffer.from('}')];
  }

  send(failure: Refusal | null): void {
    if (failure === null && this.#outcome !== null && this.#items !== null) {
      this.#writePieces(this.#items, this.#outcome, (pieces) =>
        this.answerJsonPieces(this.#status, this.#body(pieces)),
      );
      return;
    }
    if (failure?.partial !== undefined && this.#items !== null) {
      this.#writePieces(this.#items, failure.partial, (pieces) => {
        this.#partialResults = pieces;
        this.refuse(failure);
      });
      return;
    }
    this.#items = null;
    this.releaseBody();
    if (failure === null) this.answerBytes(this.#status, this.#answerType, this.#answer);
    else this.refuse(failure);
  }

  override failWith(status: number, body: Uint8Array, retryAfterSeconds?: number): void {
    const results = this.#partialResults;
    const extended =
      results && Buffer.concat([body.subarray(0, -1), Buffer.from(',"results":'), ...results, body.subarray(-1)]);
    super.failWith(status, extended ?? body, retryAfterSeconds);
  }

  /** Writes the results of a large push piece by piece. */
  #writePieces(items: PushItems, outcome: PushOutcome, send: (pieces: Uint8Array[]) => void): void {
    const { anyIdentity, times, pieces, slices, supervisor } = this.services;
    const written: Uint8Array[] = [];
    let bytes = 0;
    let next = 0;
    slices.run(() => {
      const writer = new ByteWriter(pieceCapacity, pieces.take());
      while (next < outcome.count && writer.length < pieceBytes) {
        const from = next;
        next = Math.min(outcome.count, from + itemsAtOnce);
        writePushAnswer(writer, anyIdentity, times, items, outcome, from, next);
      }
      written.push(writer.bytes.subarray(0, writer.length));
      bytes += writer.length;
      supervisor.memory.add(writer.length);
      if (next < outcome.count && !this.answered) return false;
      supervisor.memory.add(-bytes);
      this.#items = null;
      this.#outcome = null;
      this.releaseBody();
      send(written);
      return true;
    });
  }
}
