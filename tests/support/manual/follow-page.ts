/**
 * Does what a page of the manual tells its reader to do, and fails unless the output is the one that the page shows.
 * docs/testing.md describes the markup.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../broker-process.ts';
import { eventually } from '../clock.ts';
import { matchShown } from './shown-output.ts';
import { Terminal } from './terminal.ts';

/** Long enough for an install. It only guards against a hang. */
const commandTimeoutMs = Number(process.env['LANEMQ_TEST_COMMAND_TIMEOUT_MS'] ?? 600_000);
const block = /^(?:<!-- (file|terminal|eventually)(?:: (\S+))? -->\n)?```(\w+)\n(.*?)^```/gms;
/** A command with its indented continuation lines, and the output up to the next command. */
const step = /^(?:\$ (.*(?:\n {2}.*)*)\n|(\^C)\n)?((?:(?!\$ |\^C$).*\n)*)/gm;

export interface Reader {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** Text of the page, and what stands for it here, such as the broker's port. */
  readonly replacements: Readonly<Record<string, string>>;
}

export async function followPage(page: string, { cwd, env, replacements }: Reader): Promise<void> {
  const real = new Map(Object.entries(replacements));
  const withRealValues = (text: string) =>
    [...real].reduce((all, [shown, value]) => all.replaceAll(shown, value), text);
  const terminals = new Map<string, Terminal>();

  /** A command in a named terminal may keep running. */
  async function perform(name: string, command: string | undefined, shown: string, repeats: boolean): Promise<void> {
    const terminal = terminals.get(name) ?? (await Terminal.open(cwd, env));
    terminals.set(name, terminal);
    if (command !== undefined) terminal.type(command);
    const isOmitted = shown.trim() === '';
    const mustEnd = name === '' || command === '^C' || isOmitted;
    const match = () => matchShown(isOmitted ? '…' : shown, terminal.output, mustEnd);
    let previousOutput = '';
    const isOver = async () => {
      if (repeats && terminal.exitCode !== null && match() === null) {
        previousOutput = terminal.output;
        terminal.type(command ?? '');
      }
      return terminal.exitCode !== null || (!mustEnd && match() !== null);
    };
    const problem = () =>
      `${page}: $ ${command ?? name}\n--- shown\n${shown}--- real\n${terminal.output || previousOutput}`;
    await eventually(isOver, commandTimeoutMs, '').catch(() => assert.fail(problem()));
    const { length, ids } = match() ?? assert.fail(problem());
    if (isOmitted && command !== '^C') assert.equal(terminal.exitCode, 0, problem());
    terminal.skip(length);
    for (const [id, value] of ids) real.set(id, value);
  }

  try {
    for (const [, marker, name = '', language, text] of readFileSync(join(repositoryRoot, page), 'utf8').matchAll(
      block,
    )) {
      if (marker === 'file') writeFileSync(join(cwd, name), withRealValues(text));
      if (language !== 'console') continue;
      for (const [whole, command, interrupt, shown] of text.matchAll(step)) {
        const typed = interrupt ?? (command && withRealValues(command));
        if (whole !== '') await perform(name, typed, withRealValues(shown), marker === 'eventually');
      }
    }
  } finally {
    for (const terminal of [...terminals.values()].reverse()) await terminal.close();
  }
}
