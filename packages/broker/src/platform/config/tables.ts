/** The option table as text: the help of `serve`, and docs/reference/options.md. */

import type { OptionFacts } from './option-table.ts';
import { fileVariable, isInFile, optionRows } from './parse.ts';
import { boundsText, defaultText } from './values.ts';

function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  lines.push(line);
  return lines;
}

function variablesText(facts: OptionFacts, format: (name: string) => string): string {
  const names = [facts.variable, ...(facts.alias === undefined ? [] : [facts.alias])].map(format).join(', ');
  return isInFile(facts) ? `${format(fileVariable(facts))} (the path), or ${names} (the value itself)` : names;
}

function helpEntry(facts: OptionFacts): string {
  const variables = variablesText(facts, String);
  const lines = [
    `  ${facts.flag} <${isInFile(facts) ? 'file' : facts.kind}>`,
    ...wrap(facts.meaning, 84).map((line) => `      ${line}`),
    `      ${boundsText(facts)}; default ${defaultText(facts)}; ${variables}`,
  ];
  return lines.join('\n');
}

/** One paragraph per option, for the terminal. */
export function optionsHelp(): string {
  return optionRows.map(([, facts]) => helpEntry(facts)).join('\n');
}

function code(text: string): string {
  return `\`${text}\``;
}

/** The rows of the option table in Markdown. */
export function optionsMarkdown(): string {
  const lines = ['| Option | Variable | Values | Default | Meaning |', '|---|---|---|---|---|'];
  for (const [, facts] of optionRows) {
    const variables = variablesText(facts, code);
    const values = boundsText(facts).replace(/^a (whole number|number of bytes) from |^a non-empty /, '');
    lines.push(`| ${code(facts.flag)} | ${variables} | ${values} | ${code(defaultText(facts))} | ${facts.meaning} |`);
  }
  return `${lines.join('\n')}\n`;
}
