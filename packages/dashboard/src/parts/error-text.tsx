import type { ComponentChildren } from 'preact';

/** An error after its introduction. A traceback keeps its lines. */
export function ErrorText({ text, children }: { readonly text: string; readonly children: ComponentChildren }) {
  if (!text.includes('\n'))
    return (
      <p>
        {children}: {text || 'without an error message'}.
      </p>
    );
  return (
    <>
      <p>{children}:</p>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a text that is wider than its box is scrolled by keys */}
      <pre tabIndex={0}>{text}</pre>
    </>
  );
}
