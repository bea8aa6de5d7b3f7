/** Parts of the sentences that describe groups and lanes. */
import { defaultGroup } from '../core/mod.ts';
import { isoTime, type Times } from './iso-time.ts';

export function groupText(group: string): string {
  return group === defaultGroup ? 'the default group' : `group ${group}`;
}

/** Makes a text a sentence. */
export function sentence(text: string): string {
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}.`;
}

/** A time of today without its date. */
export function clockText(stampUs: number, times: Times): string {
  const text = times.text(stampUs);
  const day = text.slice(0, 10);
  return `${day === isoTime(times.now()).slice(0, 10) ? '' : `${day} `}${text.slice(11, 19)} UTC`;
}

/** The end of a sentence about failures. It quotes only the error's first line, because a stack trace may follow. */
export function lastErrorText(error: string | null): string {
  return error === null ? '' : `, last with ${JSON.stringify(error.trimStart().split('\n', 1)[0])}`;
}
