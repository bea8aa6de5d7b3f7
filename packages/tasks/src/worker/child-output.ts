/**
 * The output of a job in a child process. The worker stores it, since the child can send no request while the job computes.
 * For the same reason it has a pipe with blocking writes: Node's IPC channel buffers until the event loop runs.
 */
import { writeSync } from 'node:fs';
import type { OutputSink } from '../steps/output-writer.ts';
import { DeadLetter } from '../tasks/errors.ts';

export const outputFd = 4;

type OutputCall = ['write', step: string | null, text: string] | ['startStep', step: string] | ['flush'] | ['finish'];

/** The worker's response to a `flush` or `finish`. They come in the order of the calls. */
export interface OutputReply {
  readonly type: 'stored';
  readonly error?: string;
  readonly isFinal?: boolean;
}

function send(call: OutputCall): void {
  // Node's readline also ends a line at these two characters.
  const json = JSON.stringify(call).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029');
  const line = Buffer.from(`${json}\n`);
  for (let sent = 0; sent < line.length;) sent += writeSync(outputFd, line, sent);
}

/** The child's end of the pipe. */
export class ChildOutput implements OutputSink {
  readonly #waiting: ((reply: OutputReply) => void)[] = [];

  write(step: string | null, text: string): void {
    send(['write', step, text]);
  }

  startStep(step: string): void {
    send(['startStep', step]);
  }

  flush(): Promise<void> {
    return this.#ask(['flush']);
  }

  finish(): Promise<void> {
    return this.#ask(['finish']);
  }

  onReply(reply: OutputReply): void {
    this.#waiting.shift()?.(reply);
  }

  async #ask(call: OutputCall): Promise<void> {
    send(call);
    const { error, isFinal } = await new Promise<OutputReply>((resolve) => this.#waiting.push(resolve));
    if (error !== undefined) throw isFinal ? new DeadLetter(error) : new Error(error);
  }
}

/** The worker's end: applies one line of the pipe. */
export async function applyOutputCall(line: string, sink: () => Promise<OutputSink>): Promise<OutputReply | null> {
  const needsReply = /^\["(flush|finish)"/.test(line);
  try {
    const [method, ...args] = JSON.parse(line) as OutputCall;
    const output = await sink();
    await Reflect.apply(output[method], output, args);
    return needsReply ? { type: 'stored' } : null;
  } catch (error) {
    // The next flush repeats the error of a write.
    return needsReply
      ? { type: 'stored', error: (error as Error).message, isFinal: error instanceof DeadLetter }
      : null;
  }
}
