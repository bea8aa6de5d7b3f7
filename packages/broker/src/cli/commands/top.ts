/** `lanemq top`: queues and stuck lanes, once a second. */

import { emitKeypressEvents } from 'node:readline';
import type { LaneClient, RankedLane } from '@lanemq/client';
import { callCommand } from '../call.ts';
import { plainText, tableLines } from '../printer.ts';
import type { Terminal } from '../terminal.ts';
import { laneColumns, sayStanding } from './diagnosis.ts';
import { messageColumns, type ReadQueue, withReaders } from './queues.ts';

type TopQueue = ReadQueue & {
  /** Messages since the last look, per second; null at the first one. */
  readonly pushedPerSecond: number | null;
};

interface Look {
  readonly queues: readonly TopQueue[];
  /** Of the queues shown, the worst first. */
  readonly stuck: readonly RankedLane[];
}

/** Queues of a look, and stuck lanes asked for. */
const queuesMax = 15;
const lanesMax = 10;
const roundMs = 1000;

/** Looks at a broker again and again, and turns counts into rates. */
class Watcher {
  readonly #client: LaneClient;
  readonly #queue: string | undefined;
  #pushed = new Map<string, number>();
  #lookedAt = 0;

  constructor(client: LaneClient, queue: string | undefined) {
    this.#client = client;
    this.#queue = queue;
  }

  async look(): Promise<Look> {
    const { admin } = this.#client;
    const [page, readers] = await Promise.all([admin.listQueues({ limit: 1000 }), admin.listConsumerGroups()]);
    const seconds = (Date.now() - this.#lookedAt) / 1000;
    const pushed = new Map(page.queues.map(({ name, messages }) => [name, messages.total]));
    const rateOf = (name: string, total: number) => {
      const before = this.#pushed.get(name);
      return before === undefined ? null : Math.max(0, Math.round((total - before) / seconds));
    };
    const queues = withReaders(page.queues, readers)
      .filter(({ name }) => this.#queue === undefined || name === this.#queue)
      .map((row) => ({ ...row, pushedPerSecond: rateOf(row.name, row.messages.total) }))
      .sort((a, b) => (b.behind ?? -1) - (a.behind ?? -1) || a.name.localeCompare(b.name, 'en'))
      .slice(0, queuesMax);
    [this.#pushed, this.#lookedAt] = [pushed, Date.now()];
    const busy = queues.filter(({ behind }) => (behind ?? 0) > 0);
    const rankings = await Promise.all(
      busy.map(({ name }) => admin.rankLanes(name, { sort: 'stuck', limit: lanesMax })),
    );
    const since = ({ standing }: RankedLane) => standing?.oldestAt ?? '9';
    const stuck = rankings.flatMap(({ lanes }) => lanes).sort((a, b) => (since(a) < since(b) ? -1 : 1));
    return { queues, stuck: stuck.slice(0, lanesMax) };
  }
}

const queueColumns = {
  QUEUE: ({ name }: TopQueue) => name,
  'PUSHED/S': ({ pushedPerSecond }: TopQueue) => pushedPerSecond ?? 0,
  ...messageColumns,
};

const clear = '\u001b[H\u001b[J';

/** The screen: the look, with one lane chosen, or the answer about that lane. */
class Screen {
  readonly #client: LaneClient;
  readonly #terminal: Terminal;
  #look: Look = { queues: [], stuck: [] };
  #chosen = 0;
  #answer: readonly string[] | null = null;

  constructor(client: LaneClient, terminal: Terminal) {
    this.#client = client;
    this.#terminal = terminal;
  }

  show(look: Look): void {
    this.#look = look;
    this.#chosen = Math.max(0, Math.min(this.#chosen, look.stuck.length - 1));
    this.#draw();
  }

  /** False when the key ends the command. */
  async press(key: string): Promise<boolean> {
    if (key === 'q' || (key === 'escape' && this.#answer === null)) return false;
    if (key === 'escape') this.#answer = null;
    else if (key === 'down' || key === 'j') this.#chosen = Math.min(this.#chosen + 1, this.#look.stuck.length - 1);
    else if (key === 'up' || key === 'k') this.#chosen = Math.max(0, this.#chosen - 1);
    else if (key === 'return') await this.#ask();
    this.#draw();
    return true;
  }

  async #ask(): Promise<void> {
    const lane = this.#look.stuck[this.#chosen];
    if (lane === undefined) return;
    const { groups } = await this.#client.admin.why(lane.queue, lane.partition);
    const lines = [`${lane.queue}, ${lane.partition}`, ''];
    for (const standing of groups) sayStanding(standing, (text) => lines.push(text));
    this.#answer = [...lines, '', 'Esc: back'];
  }

  #draw(): void {
    const width = this.#terminal.columns ?? 80;
    const [title = '', ...lanes] = tableLines(this.#look.stuck, { QUEUE: ({ queue }) => queue, ...laneColumns });
    const marked = lanes.map((line, index) => `${index === this.#chosen ? '>' : ' '} ${line}`);
    const stuck = lanes.length === 0 ? ['no lane is stuck'] : [`  ${title}`, ...marked];
    const overview = [
      ...tableLines(this.#look.queues, queueColumns),
      '',
      ...stuck,
      '',
      'up, down, Enter: why    q: quit',
    ];
    const lines = (this.#answer ?? overview).map((line) => plainText(line).slice(0, width));
    this.#terminal.out(`${clear}${lines.join('\n')}`);
  }
}

async function watch(watcher: Watcher, screen: Screen): Promise<void> {
  const { stdin } = process;
  emitKeypressEvents(stdin);
  stdin.setRawMode(true);
  const ended = new Promise<void>((resolve, reject) => {
    stdin.on('keypress', (_text: string, { name, ctrl }: { name: string; ctrl: boolean }) => {
      if (ctrl && name === 'c') resolve();
      else screen.press(name).then((goesOn) => goesOn || resolve(), reject);
    });
  });
  let isOver = false;
  const over = ended.finally(() => {
    isOver = true;
  });
  try {
    while (!isOver) {
      screen.show(await watcher.look());
      await Promise.race([over, new Promise((resolve) => setTimeout(resolve, roundMs))]);
    }
  } finally {
    stdin.setRawMode(false);
    stdin.pause();
  }
}

export const top = callCommand({
  name: 'top',
  topic: 'broker',
  summary: 'Live view of queues and stuck lanes; Enter explains why a lane is stuck.',
  details: 'Piped output is a single snapshot object.',
  operands: [{ name: 'queue', completes: 'queue', meaning: 'One queue. Default: those with the highest lag.' }],
  run: async ({ client, given, printer, terminal }) => {
    const watcher = new Watcher(client, given.text('queue'));
    if (printer.isForPeople && terminal.ask !== null) await watch(watcher, new Screen(client, terminal));
    else printer.result(await watcher.look(), 'top needs a terminal: -o json prints a snapshot');
  },
});
