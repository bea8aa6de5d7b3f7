/** A JSON value as it was stored: indented as text, and copied without a change. */
import type { ComponentChildren } from 'preact';
import { copyText } from '../frame/command.tsx';
import { say } from '../frame/notices.tsx';
import { ActionButton } from './action-button.tsx';
import { indented } from './json-text.ts';

interface Facts {
  readonly title: string;
  /** The JSON text. */
  readonly text: string;
  /** Further buttons. */
  readonly children?: ComponentChildren;
}

export function Value({ title, text, children }: Facts) {
  const copy = async (): Promise<void> => {
    await copyText(text);
    say(`${title} copied, as it was stored.`);
  };
  return (
    <section>
      <header>
        <h3>{title}</h3>
        <ActionButton run={copy}>Copy</ActionButton>
        {children}
      </header>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a text that is wider than its box is scrolled by keys */}
      <pre tabIndex={0}>{indented(text)}</pre>
    </section>
  );
}
