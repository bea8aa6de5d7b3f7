/** A name in a table. A long one is clipped, so that it cannot push other columns out of view. */
export function Name({ text, to }: { readonly text: string | null; readonly to?: string }) {
  if (text === null) return null;
  const shared = { class: 'clipped', title: text };
  return to === undefined ? (
    <span {...shared}>{text}</span>
  ) : (
    <a href={to} {...shared}>
      {text}
    </a>
  );
}
