/** Task `a` with the key `b:c` and task `a:b` with the key `c` both have the plain key `a:b:c`. Job IDs depend on that format. */
import { escapeAccount, separator } from './job-format.ts';

export const mayCollide = (key: string): boolean => key.indexOf(separator) < key.lastIndexOf(separator);

/** The error's text if the record that has this key is a job of another task. */
export function collision(task: string, key: string, record: object | undefined): string | undefined {
  const { transactionId, data } = Object(record);
  const other = data?.task ?? task;
  if (other === task || transactionId !== key || !key.startsWith(other + separator)) return;
  return `a key of task ${task} collides with one of task ${other}, as both are stored as '${key}': change it`;
}

export const plainKey = (task: string, given: string): string => task + separator + given;

/** It has no separator, so it differs from every plain key. */
export const escapedKey = (task: string, given: string): string => escapeAccount(plainKey(escapeAccount(task), given));

/** If two of the queue's tasks could have the same plain key, the one with the longer name keeps it. */
export function storedKey(task: string, given: string, tasks: Iterable<string>): string {
  const key = plainKey(task, given);
  for (const other of given.includes(separator) ? tasks : [])
    if (other.length > task.length && key.startsWith(other + separator)) return escapedKey(task, given);
  return key;
}
