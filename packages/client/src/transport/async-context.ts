/** Runs deferred work in the async context of its caller, as `AsyncLocalStorage` and tracers see it. */
import { builtinModule } from '../host.ts';

export interface AsyncContext {
  runInAsyncScope<Result>(work: () => Result): Result;
}

const hooks = builtinModule?.('node:async_hooks') as { AsyncResource: new (type: string) => AsyncContext } | undefined;
const none: AsyncContext = { runInAsyncScope: (work) => work() };

/** Does nothing in a browser. */
export function currentContext(): AsyncContext {
  return hooks === undefined ? none : new hooks.AsyncResource('LaneMQ');
}

/** Runs each piece of work in a copy of the current context, so that its `enterWith` reaches no other. */
export function freshContexts(): AsyncContext {
  const base = currentContext();
  return { runInAsyncScope: (work) => base.runInAsyncScope(currentContext).runInAsyncScope(work) };
}

/** For work that belongs to several callers: the context in which the SDK was loaded. */
export const sharedContext: AsyncContext = currentContext();
