/**
 * In `forEach(async …)`, the error of a step rejects a promise that the worker never sees, and the runtime would end the process.
 * A listener hands such a rejection to its run, and leaves all others to the runtime.
 */
import { setImmediate } from './endings.ts';
import { withCauses } from './original-errors.ts';

/** Returns the function to call if the task handles the rejection after all. */
type Owner = (reason: unknown) => () => void;

/** Copies of the SDK share one listener, since each would take the other's for the application's. */
const claimKey = Symbol.for('lanemq.claimRejection');
const owners = new WeakMap<object, Owner>();
const withdrawals = new WeakMap<object, () => void>();
/** A thrown string cannot be the key of a `WeakMap`, and is claimed for one turn of the event loop. */
const primitiveOwners = new Map<unknown, Owner>();

function onUnhandled(reason: unknown, promise: Promise<unknown>): void {
  const [owner] = withCauses(reason).flatMap((each) => owners.get(Object(each)) ?? primitiveOwners.get(each) ?? []);
  if (owner !== undefined) withdrawals.set(promise, owner(reason));
  else passOn(reason);
}

function rejectionMode(): string {
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  return /.*--unhandled-rejections[= ]([\w-]+)/.exec(flags)?.[1] ?? 'throw';
}

/** The runtime and some listeners act only if nothing else listens, so this listener leaves for one turn of the event loop. */
function passOn(reason: unknown): void {
  process.off('unhandledRejection', listener).off('rejectionHandled', onHandled);
  setImmediate(listen);
  const mode = rejectionMode();
  const isReported = mode === 'strict' || mode === 'warn' || process.listenerCount('unhandledRejection') > 0;
  if (!isReported) void Promise.reject(reason);
}

const onHandled = (promise: Promise<unknown>): void => withdrawals.get(promise)?.();

function claim(error: unknown, owner: Owner): void {
  if (error === Object(error)) owners.set(Object(error), owner);
  else {
    primitiveOwners.set(error, owner);
    setImmediate(() => primitiveOwners.delete(error));
  }
}

const listener = Object.assign(onUnhandled, { [claimKey]: claim });

/** It goes first, since a listener that was added with `once` is gone after its turn. */
function listen(): object {
  const shared = process.listeners('unhandledRejection').find((each) => claimKey in each);
  if (shared === undefined) process.prependListener('unhandledRejection', listener).on('rejectionHandled', onHandled);
  return shared ?? listener;
}

/** Calls `owner` in place of ending the process, if this error or one that it has caused is not handled. */
export function claimRejection(error: unknown, owner: Owner): void {
  Object(listen())[claimKey](error, owner);
}
