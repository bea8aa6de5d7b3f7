/** Lists the public names of a built checkout. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const load = (path: string) => import(pathToFileURL(path).href);

/** Own and inherited members, without those that every object, function or error has. */
function membersOf(value: object | null | undefined): string[] {
  if (!value || [Object.prototype, Function.prototype, Error, Error.prototype].includes(value)) return [];
  const builtIn =
    typeof value === 'function' ? ['length', 'name', 'prototype', String(Symbol.toStringTag)] : ['constructor'];
  const own = Reflect.ownKeys(value).map(String);
  return [...own.filter((key) => !builtIn.includes(key)), ...membersOf(Object.getPrototypeOf(value))];
}

/** Names that a declaration file exports, types included. */
function declaredNames(file: string, packages: string): string[] {
  const text = readFileSync(file, 'utf8');
  const [, subpath] = /^export \* from '@lanemq\/tasks(.*)'/m.exec(text) ?? [];
  if (subpath !== undefined) {
    const { exports } = JSON.parse(readFileSync(join(packages, 'tasks/package.json'), 'utf8'));
    return declaredNames(join(packages, 'tasks', exports[`.${subpath}`].import.types), packages);
  }
  const listed = [...text.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(
    ([, list]) => list.match(/\w+(?=\s*(,|$))/g) ?? [],
  );
  return [...listed, ...(text.match(/(?<=^export (interface|type) )\w+/gm) ?? [])];
}

async function* exportsOf(directory: string): AsyncGenerator<string> {
  const { name, exports, bin = {} } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  yield* Object.keys(bin).map((executable) => `executable ${name} ${executable}`);
  for (const subpath of Object.keys(exports)) {
    const target = exports[subpath].import ?? exports[subpath];
    const file = join(directory, target.default ?? target);
    const types = join(directory, target.types ?? target.replace(/\.js$/, '.d.ts'));
    const specifier = join(name, subpath);
    const values = await load(file);
    for (const key of declaredNames(types, join(directory, '..'))) {
      if (!(key in values)) yield `type ${specifier} ${key}`;
    }
    for (const [key, value] of Object.entries(values)) {
      yield `export ${specifier} ${key}`;
      if (typeof value !== 'function') continue;
      yield* membersOf(value).map((member) => `export ${specifier} ${key}.${member}`);
      yield* membersOf(value.prototype).map((member) => `export ${specifier} ${key}#${member}`);
    }
  }
}

/** Subcommands and flags, as the help of a command lists them. */
function* helpNames(command: string, help: string): Generator<string> {
  let current = command;
  for (const line of help.split('\n')) {
    current = new RegExp(`^\\s*lanemq (${command} [a-z-]+)`).exec(line)?.[1] ?? current;
    yield `command ${current}`;
    const [, ...flags] = /^ {2,4}(?:(-\w), )?(--[\w-]+)/.exec(line) ?? [];
    yield* flags.filter(Boolean).map((flag) => `flag ${current} ${flag}`);
  }
}

export async function publicNames(checkout: string): Promise<string[]> {
  const names: string[] = [];
  for (const name of ['protocol', 'client', 'tasks', 'broker']) {
    for await (const line of exportsOf(join(checkout, 'packages', name))) names.push(line);
  }
  const client = await load(join(checkout, 'packages/client/dist/mod.js'));
  for (const key of ['LaneClient', 'Queen']) {
    names.push(
      ...Object.keys(new client[key]('http://broker.invalid')).map((field) => `export @lanemq/client ${key}#${field}`),
    );
  }
  const broker = (path: string) => load(join(checkout, 'packages/broker/dist/src', path));
  const { run } = await broker('cli/run.js');
  for (const { name } of (await broker('cli/commands.js')).commands) {
    await run(['help', name], {}, { out: (help: string) => names.push(...helpNames(name, help)) });
  }
  for (const [name, { variable, alias }] of (await broker('platform/config/parse.js')).optionRows) {
    names.push(`option ${name}`, `variable ${variable}`, `variable ${alias ?? variable}`);
  }
  for (const { method, path } of (await broker('app/routes.js')).routes) names.push(`route ${method} ${path}`);
  return [...new Set(names)].sort();
}
