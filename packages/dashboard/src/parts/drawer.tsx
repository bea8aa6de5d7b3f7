/** A drawer beside a view, for one row of it. The focus moves into it, and back to the row when it is closed. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { CopyCommand } from '../frame/command.tsx';

interface Facts {
  /** Name of the drawer for those who cannot see it. */
  readonly label: string;
  /** Link of the row that it is about. */
  readonly row: string;
  readonly title: ComponentChildren;
  /** Link to the view without the drawer. */
  readonly close: string;
  /** Buttons beside the title. */
  readonly beside?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Drawer({ label, row, title, close, beside, children }: Facts) {
  const box = useRef<HTMLElement>(null);
  useEffect(() => {
    box.current?.focus({ preventScroll: true });
    const link = CSS.escape(row);
    return () => document.querySelector<HTMLElement>(`main a[href="${link}"]`)?.focus({ preventScroll: true });
  }, [row]);
  return (
    <aside class="drawer" aria-label={label} ref={box} tabIndex={-1}>
      <header>
        <h2>{title}</h2>
        {beside}
        <a class="button close" href={close}>
          Close
        </a>
      </header>
      {children}
      {/* The drawer covers the button of the page. */}
      <CopyCommand />
    </aside>
  );
}
