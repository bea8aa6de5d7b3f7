/** Finds the app of a module, for the command and for child processes. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { App } from '../tasks/app.ts';
import { Queue } from '../tasks/queue.ts';
import { Task } from '../tasks/task.ts';

/** Set in a child process, where a module that starts a worker would start processes without end. */
export const childMark = Symbol.for('lanemq.isTaskProcess');

export const moduleUrl = (module: string | URL): string =>
  String(module).startsWith('file:') ? String(module) : pathToFileURL(resolve(String(module))).href;

/** @internal Imports a module that exports an app, or one of its queues or tasks. */
export async function loadApp(module: string | URL): Promise<App> {
  const exported = await import(moduleUrl(module));
  // CommonJS has its exports in `default`.
  const values = [...Object.values(exported), ...Object.values(Object(exported.default))];
  const owners = values.map((value) => (value instanceof Task ? value.queue : value));
  const apps = new Set(owners.map((value) => (value instanceof Queue ? value.app : value)));
  const [app, other] = [...apps].filter((value) => value instanceof App);
  if (app !== undefined && other === undefined) return app;
  throw new TypeError(`${module} must export one App, or its queues or tasks, but has ${other ? 'several' : 'none'}`);
}
