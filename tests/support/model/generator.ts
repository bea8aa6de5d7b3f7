/** Makes histories from seeds. Any step can be left out of a history, so that a failing one can be shortened. */
import * as fc from 'fast-check';
import type { Behaviour, EnqueueFields, Filter, JobOptions } from './events.ts';

/** The name of a method of `World.steps`, and its arguments. */
export type Step = readonly [name: string, ...args: unknown[]];

export interface History {
  readonly backlog?: number;
  readonly crons?: readonly string[];
  readonly isEncrypted?: boolean;
  readonly steps: readonly Step[];
}

const names = ['acme', 'org', 'org:42', '50%', 'Zoë & co/é', 'a b?c#d'];
const behaviours: readonly Behaviour[] = ['work', 'hold', 'fail', 'failOnce', 'retryLater', 'sleep', 'wait', 'gather'];
const branching: readonly Behaviour[] = ['fallback', 'detail', 'holdAfterDetail', 'loop', 'raceSteps', 'raceWaits'];

export async function generate(seed: number): Promise<History> {
  const numbers = await fc.sample(fc.noBias(fc.nat(2 ** 30)), { seed, numRuns: 5000 });
  const below = (count: number): number => Number(numbers.pop()) % count;
  const pick = <const T extends readonly unknown[]>(...choices: T): T[number] => choices[below(choices.length)];
  const maybe = <const T extends object>(fields: T, oneIn = 3): Partial<T> => (below(oneIn) === 0 ? fields : {});
  const some = (...steps: Step[]): Step[] => steps.filter(() => below(3) > 0);
  // Few names per history, so that calls meet.
  const accounts = [pick(...names), pick(...names)];
  const account = (): string => pick(...accounts);
  const place = (): JobOptions => ({ ...maybe({ account: account() }, 2), ...maybe({ lane: pick('x', 'y:1') }) });
  const filter = (): Filter => ({ ...maybe({ account: account() }, 2), ...maybe({ task: pick('a', 'b') }, 4) });
  const labels: string[] = [];
  const enqueue = (options: JobOptions, fields: EnqueueFields = {}): Step => {
    labels.push(`j${labels.length}`);
    return ['enqueue', labels.at(-1), options, fields];
  };
  const recent = (): string => pick(...labels.slice(-4)) ?? 'j0';
  // 60 seconds is also the delay, the period of debouncing and the lease.
  const skip = (): Step => ['skip', pick(5, 59.9, 60, 60, 400, 400, 3600, 11_000)];
  const worker = (): string => pick('w1', 'w1', 'w2');
  const start = (): Step => ['start', worker(), pick(1, 1, 4)];
  const fault = (): Step =>
    pick(
      [pick('stop', 'kill', 'freeze'), worker()],
      ['thaw'],
      ['restartBroker', pick('stop', 'kill', 'freeze'), pick(0, 90, 22_000)],
      ['lose', pick('pop', 'ack', 'push', 'extend', 'cancel')],
    );
  const control = (label = recent()): Step =>
    pick(
      ['cancel', label],
      [pick('withdraw', 'reschedule'), label],
      ['cancelAll', { ...filter(), ...maybe({ dryRun: true }, 6) }],
      ['cancelAll', { phase: 'queued' }],
      ['pause'],
      ['account', pick('pause', 'erase'), account()],
    );
  const owners = new Map<string, string>();
  /** A schedule cannot move to another account. */
  const ownerOf = (id: string, drawn: string): string | undefined => owners.set(id, owners.get(id) ?? drawn).get(id);
  const schedule = (id: string = pick('s', 't:1')): Step => [
    'schedule',
    id,
    {
      ...pick({ every: '60s' }, { every: '300s', coalesce: false }, { cron: '0 * * * *', expires: '300s' }),
      ...maybe({ account: ownerOf(id, account()) }),
    },
  ];
  const anyJob = (options: JobOptions = {}): Step =>
    enqueue(
      {
        ...place(),
        ...maybe({ delay: '60s' }, 5),
        ...maybe({ expires: '300s' }, 4),
        ...maybe({ priority: below(21) - 10 }, 8),
        ...maybe({ retries: 2, backoff: '30s', timeout: '2000000s' }, 6),
        ...options,
      },
      { task: pick('a', 'a', 'b'), ...maybe({ does: pick(...behaviours) }, 2), ...maybe({ via: 'transaction' }, 8) },
    );

  // Independent steps would seldom reach the states that hide faults, so steps come in related groups.
  const groups: Record<string, () => Step[]> = {
    jobs: () => [anyJob(), anyJob(), ...some(anyJob(), skip(), ['send', recent()], ['release'])],
    keys() {
      const options = {
        ...place(),
        ...pick(
          { key: 'k:1' },
          { unique: { key: 'f', until: 'finished' } },
          { unique: { key: 's', until: 'started' } },
          { debounce: { key: 'd', period: '60s', ...maybe({ maxWait: '90s' }) } },
        ),
      };
      const call = (): Step =>
        enqueue({ ...options, ...maybe({ expires: '300s' }, 5) }, maybe({ does: pick(...behaviours) }));
      return [call(), ...some(skip(), call(), pick(control(), skip()), ['audit']), call(), ['find', recent()]];
    },
    longLane() {
      const options = { ...place(), ...pick({ lane: 'long' }, { lane: 'long' }, {}), ...maybe({ expires: '300s' }, 4) };
      const flood = enqueue(options, { count: 80, holdsAt: 20 + below(30) });
      const between = some(['audit'], control(`${flood[1]}.60`), pick(fault(), skip(), ['audit']));
      return [flood, start(), ['rest'], ...between, ['release'], ['rest'], ['resume']];
    },
    race: () => [enqueue(place(), { count: 80, does: 'work' }), control(`${labels.at(-1)}.60`), ['rest'], ['resume']],
    fullBacklog: () => [
      enqueue(place(), { count: 12 }),
      ...pick(
        [],
        [['schedule', 's', { every: '60s' }], schedule('t:1'), ['skip', 400], ['schedule', 's', { every: '60s' }]],
      ),
      ...some(start(), skip(), control(), ['cancelAll', {}]),
      anyJob(),
    ],
    sameMoment: () => [
      enqueue({}, { count: 12, dueIn: 60 }),
      ['runNow', `${labels.at(-1)}.0`],
      ['skip', 60],
      start(),
      ['rest'],
    ],
    schedules: (id = pick('s', 't:1')) => [
      schedule(id),
      ...some(skip(), schedule(id), pick(skip(), fault()), skip(), ['unschedule', id]),
    ],
    outage: () => [schedule(), ['restartBroker', 'kill', 22_000], start(), ['rest']],
    lostPop: () => [start(), ['lose', 'pop'], anyJob({ expires: '90s' }), ['rest'], ...some(['pause'], skip(), skip())],
    unserved: () => [
      enqueue(maybe({ expires: '300s' }, 2), { task: 'unserved' }),
      ...some(enqueue({}, { does: 'gatherUnserved' }), ['rest'], skip(), fault()),
    ],
    retries: () => [
      enqueue({ ...place(), retries: 0 }, { does: 'fail' }),
      ['audit'],
      pick(['retry', labels.at(-1)], ['retryAll', filter()]),
    ],
    branches: () => [
      ...[0, 1, 2].map(() => enqueue(place(), { does: pick(...branching) })),
      ...some(start(), ['rest'], ['send', recent()], fault(), start(), skip(), ['release'], ['rest']),
      ...some(['send', recent()], pick(fault(), ['retryAll', filter()]), skip()),
    ],
    moves: (move = (): Step => [pick('withdraw', 'reschedule', 'reschedule'), recent()]) => [
      anyJob(),
      anyJob(),
      ...some(move(), start(), move(), pick(fault(), skip(), ['audit']), move()),
    ],
    block: (options = { account: account() }) => [
      enqueue(options, { does: 'pauseAccount' }),
      ...some(start(), ['rest'], ['audit'], enqueue(options), control(), ['skip', 5], ['rest'], ['audit']),
    ],
    controls: () => some(control(), ['weigh', account(), 3], anyJob(), ['audit'], ['resume']),
    faults: () => [fault(), ...some(skip(), start())],
    workers: () => [start()],
  };
  const hasLimit = below(4) === 0;
  const steps = [
    ...(hasLimit ? groups['fullBacklog']() : []),
    ...Array.from({ length: 6 }, () => pick(...Object.values(groups))()).flat(),
  ];
  return {
    ...(hasLimit && { backlog: 12 }),
    ...maybe({ crons: ['hourly', 'hourly too'] }, hasLimit ? 2 : 6),
    ...maybe({ isEncrypted: true }, 5),
    steps,
  };
}

/** Leaves out steps for as long as the history still fails, with at most `tries` runs. */
export async function shorten(
  history: History,
  fails: (each: History) => Promise<boolean>,
  tries: number,
): Promise<History> {
  let { steps } = history;
  for (let size = steps.length >> 1; size > 0; size >>= 1) {
    for (let end = steps.length; end > 0 && tries-- > 0; end -= size) {
      const fewer = steps.filter((_, index) => index < end - size || index >= end);
      if (await fails({ ...history, steps: fewer })) steps = fewer;
    }
  }
  return { ...history, steps };
}
