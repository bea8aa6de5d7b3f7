/** Dialogs: forms, and questions before what cannot be undone. The browser keeps the focus inside and gives it back. */
import { type ReadonlySignal, signal } from '@preact/signals';
import { Component, type ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { escapeControls } from '../parts/control-characters.ts';
import { refusal } from './notices.tsx';

/** What an action would do, together with the call that does just that. */
export interface Preview {
  /** The first line is shown in bold. Those that are false are left out. */
  readonly lines: readonly (string | false)[];
  /** Replaces the text of the button. */
  readonly button?: string;
  /** A name that has to be typed first, for what loses something for good. */
  readonly typed?: string | undefined;
  /** The dialog stays open when it resolves with false. Missing: there is nothing to do. */
  readonly run?: (fields: FormData) => Promise<boolean>;
}

interface Question extends Pick<Preview, 'run'> {
  readonly title: string;
  /** Text and fields. */
  readonly body?: ComponentChildren;
  /** Text of the button that does it. */
  readonly button: string;
  /** Text of the button that closes it. Default: Cancel, or Back if the other button cancels something. */
  readonly dismiss?: string;
  /** While false, it cannot be confirmed. */
  readonly isReady?: ReadonlySignal<boolean>;
  /**
   * In place of `run`. It is called at the start and after each input, and nothing can be confirmed until the latest call has
   * ended. A confirmation calls it once more, and has to be repeated if the preview has changed.
   */
  readonly preview?: (fields: FormData) => Promise<Preview>;
}

/** For this long after a refusal, a confirmation is accepted even if the preview has changed again, as on a busy queue. */
const repeatMillis = 10_000;

/** Refuses a confirmation whose preview has changed, unless it repeats one that was just refused. */
export class PreviewGuard {
  #refusedAt = Number.NEGATIVE_INFINITY;

  get isRepeated(): boolean {
    return performance.now() - this.#refusedAt < repeatMillis;
  }

  refuse(): never {
    this.#refusedAt = performance.now();
    throw new Error('Nothing was done yet, because the preview has changed. Review it, and confirm again.');
  }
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
  return asked === null ? null : <OpenDialog key={asked} asked={asked} />;
}

/** Drawing a field again would put its first value back. */
class Fields extends Component {
  override shouldComponentUpdate = (): boolean => false;
  override render = (): ComponentChildren => this.props.children;
}

function OpenDialog({ asked }: { readonly asked: Question }) {
  const { title, body, button, dismiss = button.startsWith('Cancel') ? 'Back' : 'Cancel', isReady, preview } = asked;
  const box = useRef<HTMLDialogElement>(null);
  const form = useRef<HTMLFormElement>(null);
  const id = useId();
  const [text, setText] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<string | null>(null);
  /** Null while it is outdated, or could not be read. */
  const [shown, show] = useState<Preview | null>(preview ? null : { ...asked, lines: [] });
  const latest = useRef({ reading: 0, guard: new PreviewGuard() }).current;
  const fields = (): FormData => new FormData(form.current ?? undefined);
  /** Null if it has failed, or a later input or the dialog's end has outdated it. */
  const read = async (): Promise<Preview | null> => {
    const reading = ++latest.reading;
    const found = await (preview?.(fields()) ?? Promise.resolve(shown)).catch((error: Error) => error);
    if (reading !== latest.reading || !box.current?.open) return null;
    const isFailed = found instanceof Error;
    show(isFailed ? null : found);
    setFailure(isFailed ? found.message : null);
    return isFailed ? null : found;
  };
  const renew = (): void => {
    if (preview === undefined) return;
    latest.guard = new PreviewGuard();
    show(null);
    setFailure(null);
    void read();
  };
  useLayoutEffect(() => {
    box.current?.showModal();
    renew();
  }, []);
  // The preview takes its room from the fields.
  useLayoutEffect(() => {
    box.current?.querySelector('input:focus')?.scrollIntoView({ block: 'nearest' });
  }, [shown]);
  const confirm = async (confirmed: Preview): Promise<void> => {
    const now = await read();
    if (now?.run === undefined) return;
    const { guard } = latest;
    if (now.typed !== confirmed.typed || (!guard.isRepeated && now.lines.join() !== confirmed.lines.join()))
      guard.refuse();
    if (await confirmed.run?.(fields())) box.current?.close();
    else setFailure(refusal.value);
  };
  const name = shown?.typed;
  const isBlocked =
    isBusy ||
    shown?.run === undefined ||
    isReady?.value === false ||
    (name !== undefined && escapeControls(text) !== escapeControls(name));
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (isBlocked) return;
    setBusy(true);
    await confirm(shown).catch((error: Error) => setFailure(error.message));
    setBusy(false);
  };
  return (
    <dialog
      ref={box}
      aria-labelledby={id}
      onClose={() => {
        if (question.value === asked) question.value = null;
      }}
    >
      <form
        ref={form}
        onSubmit={(event) => void submit(event)}
        onInput={(event) => (event.target as HTMLInputElement).name === 'typed' || renew()}
      >
        <h2 id={id}>{title}</h2>
        <Fields>{body}</Fields>
        <div class="confirm">
          {preview && (
            <div class="preview" aria-live="polite">
              {shown === null && failure === null && <p class="quiet">Checking…</p>}
              {shown?.lines.map((line) => line && <p key={line}>{line}</p>)}
            </div>
          )}
          {name !== undefined && (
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
            <button type="button" onClick={() => box.current?.close()}>
              {dismiss}
            </button>
            {shown === null && failure !== null && (
              <button type="button" onClick={renew}>
                Check again
              </button>
            )}
            <button type="submit" class="main" disabled={isBlocked}>
              {shown?.button ?? button}
            </button>
          </footer>
        </div>
      </form>
    </dialog>
  );
}
