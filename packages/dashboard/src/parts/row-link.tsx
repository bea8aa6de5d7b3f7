/** The link that a row leads to. The keys `j` and `k` walk from one to the next. */
import type { ComponentChildren } from 'preact';

export function RowLink({ to, children }: { readonly to: string; readonly children: ComponentChildren }) {
  return (
    <a href={to} title={typeof children === 'string' ? children : undefined} data-row>
      {children}
    </a>
  );
}
