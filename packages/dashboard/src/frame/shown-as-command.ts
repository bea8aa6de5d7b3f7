/** What a view shows, as a line for a shell: a command of `lanemq`, or curl where it has none. */
import { controlCharacters } from '../parts/control-characters.ts';
import type { Place } from './place.ts';

/** A command of `lanemq`: its words, and its flags with their values; true for flags that have none. */
interface Command {
  readonly words: readonly string[];
  readonly flags?: Readonly<Record<string, string | boolean | undefined>>;
}

function laneCommand(queue: string, lane: string, offset: string | undefined, group: string | undefined): Command {
  if (offset === undefined) return { words: ['why', queue, lane], flags: { group } };
  return { words: ['peek', queue, lane], flags: { offset, limit: '1', group } };
}

/** Null: `lanemq` has no command for the view. */
function commandOf({ path: [view, first, second, lane, offset], query }: Place): Command | null {
  switch (view) {
    case undefined:
    case 'overview':
    case 'more':
      return { words: ['status'] };
    case 'jobs': {
      const { queue, task, account, phase, from, to } = query;
      return first === undefined
        ? { words: ['jobs'], flags: { queue, task, account, phase, from, to } }
        : { words: ['jobs', 'show', first] };
    }
    case 'tasks':
    case 'workers':
      return { words: [view] };
    case 'schedules':
      return { words: [view], flags: { queue: query['queue'], account: query['account'] } };
    case 'queues': {
      if (first === undefined) return { words: ['queues'] };
      if (second === 'accounts' && lane !== undefined) return { words: ['account', first, lane] };
      if (second === 'messages') return { words: ['peek', first], flags: { where: query['where'] ?? 'data exists' } };
      if (lane !== undefined) return laneCommand(first, lane, offset, query['group']);
      const { lane: prefix, sort } = query;
      const flags = prefix ? { prefix } : { leased: sort === 'leased', waiting: sort === 'waiting' };
      return { words: ['lanes', first], flags };
    }
    case 'groups':
      if (first === undefined || second === undefined) return { words: ['groups'] };
      return { words: ['workers', second], flags: { group: first } };
    case 'dead': {
      const { queue, partition, error, cause, where, consumerGroup: group } = query;
      return queue
        ? { words: ['dead', queue, ...(partition ? [partition] : [])], flags: { error, cause, group, where } }
        : null;
    }
    case 'due':
      return query['queue'] ? { words: ['due', query['queue']] } : null;
    case 'find':
      return { words: ['find', query['text'] ?? ''] };
    case 'keys':
      if (first === undefined) return { words: ['keys'] };
      if (second !== undefined) return { words: ['get', first, second] };
      return { words: ['keys', first], flags: { prefix: query['prefix'], after: query['after'] } };
    case 'tenants':
      return { words: first === undefined ? ['tenants'] : ['quota', first] };
    default:
      return null;
  }
}

function withQuery(path: string, query: Place['query']): string {
  const parameters = new URLSearchParams(query);
  return parameters.size === 0 ? path : `${path}?${parameters}`;
}

/** The path of the API for a view without a command. */
function requestPath({ path: [view, first, second, third], query }: Place): string {
  const part = encodeURIComponent;
  switch (view) {
    case 'dead':
      return withQuery('/api/v1/dlq', query);
    case 'due':
      return '/api/v1/due';
    case 'feed':
      return '/api/v1/feed';
    case 'changes':
      return withQuery('/api/v1/audit', query);
    case 'v1': {
      if (first === undefined || second === undefined) return '/graph/v3/databases?status=ALL';
      const queue = `/queue/v1/namespaces/${part(first)}/queues/${part(second)}`;
      return third === undefined ? `${queue}/depth` : withQuery(`${queue}/partitions/${part(third)}/poll`, query);
    }
    default:
      return '/metrics';
  }
}

function feedBody({ queue, lane, where, since }: Place['query']): string {
  const start = since ? { since } : { maxWaitMs: 30_000 };
  return JSON.stringify({ queues: queue && [queue], partitions: lane && [lane], where, ...start });
}

/** Spells out the UTF-8 bytes of a character as `$'\x1b'`, which bash and zsh decode. */
function byteEscapes(character: string): string {
  if (character === '\0') throw new Error('a shell argument cannot contain a NUL character');
  return `$'${encodeURIComponent(character).replaceAll('%', '\\x')}'`;
}

/** Quotes a shell argument. Apostrophes and backslashes go outside the quotes, where all shells treat them alike. */
function quoted(word: string): string {
  if (/^(?!=)[\w./:=@%+,-]+$/.test(word)) return word;
  return `'${word.replace(/['\\]/g, "'\\$&'").replace(controlCharacters, (each) => `'${byteEscapes(each)}'`)}'`;
}

/** The line for the view at `place`. Both programs take the token from the variable LANEMQ_TOKEN. */
export function shownAsCommand(place: Place, brokerUrl: string, needsToken: boolean): string {
  const command = commandOf(place);
  if (command === null) {
    const token = needsToken ? ' -H "Authorization: Bearer $LANEMQ_TOKEN"' : '';
    const body = place.path[0] === 'feed' ? ` -d ${quoted(feedBody(place.query))}` : '';
    return `curl -s${token} ${quoted(brokerUrl + requestPath(place))}${body}`;
  }
  const { words } = command;
  const flags: Command['flags'] = { ...command.flags, url: brokerUrl };
  const options = Object.entries(flags).flatMap(([name, value]) => {
    if (typeof value === 'string' && value !== '') return [`--${name}=${quoted(value)}`];
    return value === true ? [`--${name}`] : [];
  });
  const [verb, ...names] = words;
  // Behind two dashes, names may begin with one.
  const isPlain = !names.some((name) => name.startsWith('-'));
  const named = names.map(quoted);
  return ['lanemq', verb, ...(isPlain ? [...named, ...options] : [...options, '--', ...named])].join(' ');
}
