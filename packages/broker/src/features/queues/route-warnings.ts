/** Configure warnings about options that do not take effect on a reading queue. */
import { isKnown, type Queue, type Viewer } from '../../core/mod.ts';

const deliveryOptions = ['delayedProcessing', 'windowBuffer', 'ttl'] as const;

/** Setting an option on the reader, even to 0, silences its warning. */
function notInherited(source: Queue, reader: Queue): string[] {
  return deliveryOptions
    .filter((name) => source.isSet(name) && source.options[name] > 0 && !reader.isSet(name))
    .map((name) => `${name} of ${source.name} does not apply to its reading queue ${reader.name}: set it there too`);
}

/** `before`: the queue's route before the configure. */
export function routeWarnings(
  viewer: Viewer,
  queue: Queue,
  before: Queue['route'],
  start: 'now' | 'all' | undefined,
): string[] {
  const { route } = queue;
  const isShown = ({ name }: Queue): boolean => isKnown(viewer, name);
  const readers = queue.readers.filter(isShown);
  const sources = route?.sources.map((source) => source.queue).filter(isShown) ?? [];
  const warnings = [
    ...sources.flatMap((source) => notInherited(source, queue)),
    ...readers.flatMap((reader) => (reader.group === null ? notInherited(queue, reader) : [])),
  ];
  if (start === 'all' && before !== null && JSON.stringify(before.record) !== JSON.stringify(route?.record)) {
    warnings.push(
      'start is ignored on an existing reading queue, so the change affects only later pushes: create a new one to backfill',
    );
  }
  const plain = sources.filter(({ options }) => !options.encryptionEnabled).map(({ name }) => name);
  if (queue.options.encryptionEnabled && plain.length > 0) {
    warnings.push(`payloads from ${plain.join(', ')} stay unencrypted: set encryptionEnabled on every source`);
  }
  return warnings;
}
