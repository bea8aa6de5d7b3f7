/** A button that does something at once. It does it once, however long that takes, and never fails silently. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { say } from '../frame/notices.tsx';

interface Facts {
  readonly run: () => unknown;
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function ActionButton({ run, ...rest }: Facts) {
  const [isBusy, setBusy] = useState(false);
  const click = async ({ detail: clicks }: MouseEvent): Promise<void> => {
    // By the second click of a double click, another row may be under the pointer.
    if (isBusy || clicks > 1) return;
    setBusy(true);
    try {
      await run();
    } catch (error) {
      say(`Failed: ${(error as Error).message}`);
    }
    setBusy(false);
  };
  // Unlike `disabled`, this keeps the focus.
  return <button type="button" aria-disabled={isBusy} onClick={(event) => void click(event)} {...rest} />;
}
