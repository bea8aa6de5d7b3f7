/** Splits and quotes words as a shell does. Nothing is expanded. */

export interface ShellLine {
  /** The complete words, unquoted. */
  readonly words: readonly string[];
  /** The word being typed. */
  readonly word: string;
  /** The quote that is still open, or ''. */
  readonly quote: string;
}

export function splitLine(line: string): ShellLine {
  const words: string[] = [];
  let word = '';
  let quote = '';
  for (let i = 0; i < line.length; i++) {
    const character = line[i];
    const escapes = quote === '' || (quote === '"' && '$`"\\'.includes(line.charAt(i + 1)));
    if (character === '\\' && escapes) word += line.charAt(++i);
    else if (character === quote) quote = '';
    else if (quote !== '' || !/['" \t\n]/.test(character)) word += character;
    else if (/['"]/.test(character)) quote = character;
    else if (word !== '') {
      words.push(word);
      word = '';
    }
  }
  return { words, word, quote };
}

/** Escapes every ASCII character that a shell could interpret. */
export function escapeWord(word: string): string {
  return word.replace(/[^\w@%+=:,./\P{ASCII}-]|^=/gu, '\\$&');
}

/**
 * What Bash must insert for each name. Unlike zsh and fish, it inserts completions verbatim.
 *
 * @param replaced the end of the line that Bash replaces: what follows an open quote, a colon or another word break
 */
export function bashCompletions(names: readonly string[], line: string, replaced: string): string[] {
  if (!line.endsWith(replaced)) return [];
  const { word, quote } = splitLine(line.slice(0, line.length - replaced.length));
  const endings = names.map((name) => name.slice(word.length));
  if (quote === '') return endings.map(escapeWord);
  // Readline adds and drops quotes around what it inserts, so escaping inside quotes is unreliable.
  return endings.filter((ending) => !(quote === '"' ? /[$`"\\!]/ : /['\\]/).test(ending));
}
