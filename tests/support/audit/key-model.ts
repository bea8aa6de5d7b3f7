/** What operations on one key do, and those on a lock, whose holder is the value of a key. Nothing expires here. */
import type { KvWriteResult, LockResult } from '@lanemq/protocol';
import type { SequentialModel } from './linearizability.ts';

export type KeyCall =
  | { readonly op: 'get' }
  | { readonly op: 'put'; readonly value: number; readonly expect?: number }
  | { readonly op: 'delete' | 'check'; readonly expect?: number }
  | { readonly op: 'incr'; readonly delta: number }
  | { readonly op: 'acquire'; readonly owner: string }
  | { readonly op: 'renew'; readonly owner: string; readonly token: number }
  | { readonly op: 'release'; readonly token: number };

/** An answer in terms of the key. */
export interface KeyAnswer {
  /** False: nothing was written. True for reads. */
  readonly applied: boolean;
  /** The value that the answer shows; null = the key does not exist; undefined = the answer does not say. */
  readonly value?: number | string | null;
  readonly version?: number;
}

export interface KeyState {
  /** Null = the key does not exist. */
  readonly value: number | string | null;
  /** Null = nobody was told. */
  readonly version: number | null;
  /** The version is greater. */
  readonly above: number;
}

export function answerOfWrite({ applied, value, version }: KvWriteResult): KeyAnswer {
  return {
    applied,
    ...(value === undefined ? {} : { value: value as number }),
    ...(version === undefined ? {} : { version }),
  };
}

export function answerOfLock(result: LockResult): KeyAnswer {
  if ('holders' in result) return { applied: false, value: result.holders[0]?.owner ?? null };
  return { applied: true, ...('token' in result ? { version: result.token } : {}) };
}

export const keyModel: SequentialModel<KeyState, KeyCall, KeyAnswer> = {
  initial: { value: null, version: null, above: 0 },
  next(state, call, answer) {
    return waysOf(state, call).flatMap(({ before, isMet, write }) => {
      const isWrite = isMet && write !== undefined;
      if (answer === null) return [isWrite ? written(before, write, undefined) : before];
      if (answer.applied !== isMet) return [];
      if (!isWrite) return shown(before, answer);
      const isNewer = answer.version === undefined || answer.version > (before.version ?? before.above);
      const isSame = answer.value === undefined || answer.value === write;
      return isNewer && isSame ? [written(before, write, answer.version)] : [];
    });
  },
};

/** A way in which a call may go. */
interface Way {
  readonly before: KeyState;
  /** False: the condition of the call does not hold, and it does nothing. */
  readonly isMet: boolean;
  /** The value that it writes, null for a deletion; undefined = it writes nothing. */
  readonly write: KeyState['value'] | undefined;
}

function waysOf(state: KeyState, call: KeyCall): readonly Way[] {
  const always = { before: state, isMet: true };
  switch (call.op) {
    case 'get':
      return [{ ...always, write: undefined }];
    case 'incr':
      return [{ ...always, write: Number(state.value ?? 0) + call.delta }];
    case 'put':
      return versionIs(state, call.expect).map((way) => ({ ...way, write: call.value }));
    case 'check':
      return versionIs(state, call.expect).map((way) => ({ ...way, write: undefined }));
    case 'delete':
      // With `expect: 0` there is nothing to delete, so it is a check.
      if (call.expect === 0) return waysOf(state, { ...call, op: 'check' });
      return versionIs(state, call.expect).map((way) => ({
        ...way,
        isMet: way.isMet && state.value !== null,
        write: null,
      }));
    case 'acquire':
      // A repeat keeps its token, except while a cluster does not know its members.
      if (state.value === call.owner) return [undefined, call.owner].map((write) => ({ ...always, write }));
      return [{ before: state, isMet: state.value === null, write: call.owner }];
    case 'renew':
      if (state.value === call.owner) return [{ ...always, write: call.owner }];
      return versionIs(state, call.token).map((way) => ({ ...way, write: state.value }));
    case 'release':
      return versionIs(state, call.token).map((way) => ({ ...way, write: null }));
  }
}

/** Whether the key has a version; both when that is not known. */
function versionIs(state: KeyState, expect: number | undefined): readonly Omit<Way, 'write'>[] {
  if (expect === undefined) return [{ before: state, isMet: true }];
  if (expect === 0 || state.value === null) return [{ before: state, isMet: expect === 0 && state.value === null }];
  if (state.version !== null) return [{ before: state, isMet: state.version === expect }];
  const other = { before: state, isMet: false };
  return expect > state.above ? [{ before: { ...state, version: expect }, isMet: true }, other] : [other];
}

function written(before: KeyState, value: KeyState['value'], version: number | undefined): KeyState {
  const above = version ?? before.version ?? before.above;
  return { value, version: value === null ? null : (version ?? null), above };
}

/** The state, if the answer shows it as it is. */
function shown(state: KeyState, { value, version }: KeyAnswer): readonly KeyState[] {
  if (value !== undefined && value !== state.value) return [];
  if (version === undefined || version === state.version) return [state];
  return state.value !== null && state.version === null && version > state.above ? [{ ...state, version }] : [];
}
