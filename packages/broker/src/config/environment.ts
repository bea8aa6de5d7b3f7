/** Removes what env files and container platforms add to environment variables. */

import { readFileSync, statSync } from 'node:fs';
import { detectEncoding } from './text-input.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** `node --env-file` makes a byte order mark part of the first name, along with any comment or `export` after it. */
export function variableName(raw: string): string {
  if (!raw.startsWith('\ufeff')) return raw;
  const lastLine = raw.slice(raw.lastIndexOf('\n') + 1);
  return lastLine.trim().replace(/^export\s+/, '');
}

/** Kubernetes injects these for every Service: one named `lanemq` sets `LANEMQ_PORT=tcp://10.0.0.1:6632`. */
function isServiceLink(name: string, value: string): boolean {
  if (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(value)) return true;
  return /_SERVICE_(HOST$|PORT)|_PORT_\d+_(TCP|UDP|SCTP)/.test(name);
}

/** The variables without byte order marks, trailing carriage returns and service links. */
export function cleanEnvironment(raw: Environment): Environment {
  const clean = new Map<string, string>();
  for (const [rawName, value] of Object.entries(raw)) {
    const name = variableName(rawName);
    // A variable of the process overrides the env file.
    const isOverridden = name !== rawName && raw[name] !== undefined;
    if (value !== undefined && !isOverridden && !isServiceLink(name, value)) clean.set(name, value.replace(/\r+$/, ''));
  }
  return Object.fromEntries(clean);
}

/** Node loads no variables from a UTF-16 env file, and does not say so. */
export function envFileErrors(nodeArguments: readonly string[]): string[] {
  return nodeArguments.flatMap((argument, index) => {
    const [flag, path = nodeArguments[index + 1]] = /^--env-file(?:-if-exists)?(?:=(.*))?$/.exec(argument) ?? [];
    if (flag === undefined || statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return [];
    const encoding = detectEncoding(readFileSync(path));
    return encoding === 'UTF-8' ? [] : [`${path} is ${encoding}, which --env-file cannot read: save it as UTF-8`];
  });
}
