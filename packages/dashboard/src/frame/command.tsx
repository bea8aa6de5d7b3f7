/** The button that copies what a view shows as a command for a terminal. */
import { brokerUrl, hasToken } from '../live/broker.ts';
import { say } from './notices.tsx';
import { place } from './place.ts';
import { shownAsCommand } from './shown-as-command.ts';

export function CopyCommand() {
  const copy = async (): Promise<void> => {
    const command = shownAsCommand(place.value, brokerUrl, hasToken());
    await copyText(command);
    say(`Copied: ${command}`);
  };
  return (
    <button
      type="button"
      class="copy"
      onClick={() => void copy().catch((error: Error) => say(`Not copied: ${error.message}`))}
    >
      Copy as command
    </button>
  );
}

/** Browsers give the clipboard to pages of https and of loopback addresses only; others copy a selection. */
export async function copyText(text: string): Promise<void> {
  if (navigator.clipboard !== undefined) {
    await navigator.clipboard.writeText(text);
    return;
  }
  const field = document.createElement('textarea');
  field.value = text;
  document.body.append(field);
  field.select();
  document.execCommand('copy');
  field.remove();
}
