/** Dialogs: forms, and questions before what cannot be undone. The browser keeps the focus inside and gives it back. */
import { type ReadonlySignal, signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { escapeControls } from '../parts/control-characters.ts';
import { refusal } from './notices.tsx';

interface Question {
  readonly title: string;
  /** Text and fields. */
  readonly body: ComponentChildren;
  /** Text of the button that does it. */
  readonly button: string;
  /** Text of the button that closes it. Default: Cancel, or Back if the other button cancels something. */
  readonly dismiss?: string;
  /** While false, it cannot be confirmed. */
  readonly isReady?: ReadonlySignal<boolean>;
  /** A name that has to be typed first, for what loses something for good; null: nothing is lost. */
  readonly typed?: ReadonlySignal<string | null>;
  /** Called with the values of the fields. The dialog stays open when it resolves with false. */
  readonly run: (fields: FormData) => Promise<boolean>;
}

const question = signal<Question | null>(null);

// After the browser's Back, a dialog would seem to be about the new view, but still act on the previous one.
addEventListener('hashchange', () => {
  question.value = null;
});

export function ask(asked: Question): void {
  question.value = asked;
}

export function Dialog() {
  const asked = question.value;
  return asked === null ? null : <OpenDialog {...asked} />;
}

function OpenDialog({
  title,
  body,
  button,
  dismiss = button.startsWith('Cancel') ? 'Back' : 'Cancel',
  isReady,
  typed,
  run,
}: Question) {
  const name = typed?.value ?? null;
  const box = useRef<HTMLDialogElement>(null);
  const id = useId();
  const [text, setText] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<string | null>(null);
  useLayoutEffect(() => box.current?.showModal(), []);
  const close = (): void => box.current?.close();
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setFailure(null);
    const isDone = await run(new FormData(event.target as HTMLFormElement)).catch((error: Error) => {
      refusal.value = error.message;
      return false;
    });
    setBusy(false);
    if (isDone) close();
    else setFailure(refusal.value);
  };
  return (
    <dialog
      ref={box}
      aria-labelledby={id}
      onClose={() => {
        question.value = null;
      }}
    >
      <form onSubmit={(event) => void submit(event)}>
        <h2 id={id}>{title}</h2>
        {body}
        {name !== null && (
          <label>
            Type <code>{name}</code> to confirm
            <input
              name="typed"
              autocomplete="off"
              spellcheck={false}
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </label>
        )}
        {failure !== null && (
          <p class="refusal" role="alert">
            {failure}
          </p>
        )}
        <footer>
          <button type="button" onClick={close}>
            {dismiss}
          </button>
          <button
            type="submit"
            class="main"
            disabled={
              isBusy || isReady?.value === false || (name !== null && escapeControls(text) !== escapeControls(name))
            }
          >
            {button}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
