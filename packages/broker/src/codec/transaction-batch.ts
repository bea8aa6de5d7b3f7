/** Finds the transactions in the body of a batch. Each is validated later, as a request of its own. */
import { limits } from '@lanemq/protocol';
import { DeclaredFields } from './declared-fields.ts';
import { ascii, JsonError, JsonScanner } from './json-scanner.ts';
import { PropertyNames } from './json-text.ts';
import { textOf } from './utf8.ts';

export type SplitBatch =
  | {
      readonly ok: true;
      /** Views of the body. */
      readonly transactions: readonly Uint8Array[];
      /** The idempotency key of each transaction; empty = there are none. */
      readonly keys: readonly string[];
    }
  | { readonly ok: false; readonly message: string };

const batchNames = new DeclaredFields('a batch', ['transactions', 'idempotencyKeys']);
const keyNames = new PropertyNames(['kv']);
/** Without a limit: a transaction that is nested too deeply must fail alone. */
const scanner = new JsonScanner(Number.POSITIVE_INFINITY);

/** Visits the members of the object at `at` that have one of `names`. Returns the position after the object. */
function eachNamed(at: number, names: PropertyNames, read: (at: number, name: number) => number): number {
  let p = scanner.enter(at, ascii.braceClose);
  while (p >= 0) {
    const nameAt = scanner.openName(p);
    const name = names.find(scanner, nameAt);
    const isNamed = name >= 0;
    p = scanner.colon(names.after);
    if (!isNamed && names instanceof DeclaredFields) names.admit(scanner, nameAt, p);
    p = scanner.nextProperty(isNamed ? read(p, name) : scanner.value(p, 0));
  }
  return -1 - p;
}

function countKeys(operations: unknown): number {
  if (!Array.isArray(operations)) return 0;
  return operations.reduce((sum, operation) => sum + (Array.isArray(operation?.keys) ? operation.keys.length : 1), 0);
}

/** They are passed on as header values. */
function areKeys(keys: unknown): keys is string[] {
  return Array.isArray(keys) && keys.every((key) => typeof key === 'string' && /^[ -~]{1,1024}$/.test(key));
}

/** The caller has checked that the body is UTF-8. */
export function splitTransactionBatch(body: Uint8Array): SplitBatch {
  const transactions: Uint8Array[] = [];
  let keys = 0;
  let hasList = false;
  let idempotencyKeys: unknown = [];
  const readMember = (at: number, name: number): number => {
    if (name === 0) return readList(at);
    const after = scanner.value(at, 0);
    idempotencyKeys = JSON.parse(textOf(body, at, after));
    return after;
  };
  const readKeys = (at: number): number => {
    const after = scanner.value(at, 0);
    keys += countKeys(JSON.parse(textOf(body, at, after)));
    return after;
  };
  const readList = (at: number): number => {
    if (hasList) throw new JsonError('doubled', at, '"transactions"');
    hasList = true;
    if (body[at] !== ascii.bracketOpen) throw new JsonError('value', at, '"transactions" is not an array');
    let p = scanner.enter(at, ascii.bracketClose);
    while (p >= 0) {
      if (transactions.length === limits.transactionBatchMax) {
        throw new JsonError('value', p, `more than ${limits.transactionBatchMax} transactions`);
      }
      const after = body[p] === ascii.braceOpen ? eachNamed(p, keyNames, readKeys) : scanner.value(p, 0);
      transactions.push(body.subarray(p, after));
      p = scanner.nextElement(after);
    }
    return -1 - p;
  };
  scanner.open(body);
  try {
    const at = scanner.space(0);
    scanner.finish(body[at] === ascii.braceOpen ? eachNamed(at, batchNames, readMember) : scanner.value(at, 0));
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    return { ok: false, message: error.message };
  } finally {
    scanner.close();
  }
  if (transactions.length === 0) return { ok: false, message: 'it needs "transactions", an array of at least one' };
  // Each key can add its value to the response.
  if (keys > limits.kvKeysMax)
    return { ok: false, message: `its transactions name more than ${limits.kvKeysMax} keys` };
  if (!areKeys(idempotencyKeys) || ![0, transactions.length].includes(idempotencyKeys.length))
    return { ok: false, message: '"idempotencyKeys" must have a string of printable ASCII for each transaction' };
  return { ok: true, transactions, keys: idempotencyKeys };
}
