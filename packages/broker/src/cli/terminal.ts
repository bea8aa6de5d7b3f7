/** What the commands know of the terminal. One object, so that tests see what a user would see. */
export interface Terminal {
  /** Results, to stdout. A line feed is added. */
  out(text: string): void;
  /** Everything else, to stderr. A line feed is added. */
  err(text: string): void;
  /** Columns of the terminal that stdout is; null: it is none, but a pipe or a file. */
  readonly columns: number | null;
  /** Asks the user, and resolves with the line that was typed; null: nobody can be asked. */
  readonly ask: ((question: string) => Promise<string>) | null;
  /** Lines of stdin; null: it is a terminal. */
  readonly lines: AsyncIterable<string> | null;
}

/** Exit codes of all commands. */
export const exitCode = {
  done: 0,
  /** The command could not do its work; for `verify`: damage was found. */
  failed: 1,
  /** The command line is wrong. */
  usage: 2,
  /** The broker was not reached, or asks to try again later. */
  unavailable: 3,
  /** The broker asks for a token, or the token does not allow the call. */
  denied: 4,
  /** What was named does not exist, or there is no message. */
  nothing: 5,
} as const;

export type ExitCode = (typeof exitCode)[keyof typeof exitCode];

/** Advice for operators, by the error's code. */
const adviceByCode: Readonly<Record<string, string>> = {
  EADDRINUSE: 'Another program listens there: choose another --port, or stop it.',
  EADDRNOTAVAIL: 'This machine has no such address: check --host.',
  ENOTFOUND: 'This machine has no such address: check --host.',
  EACCES: 'This user lacks the permission: check the owner of the data folder, or the --port.',
  EDATALOCKED: 'Stop the other broker, or choose another --data.',
  EBACKUPSERVED: 'Make a data folder of the backup: lanemq restore --from BACKUP --data NEW_FOLDER.',
  ELOGDAMAGE:
    'Nothing was changed. `lanemq verify --data FOLDER` lists all damage; `lanemq repair --data FOLDER` shows what can be salvaged; `lanemq restore` makes a folder of a backup.',
  EMFILE: 'This process may open too few files: `ulimit -Hn` shows and raises the limit.',
  ETOKENKEY: 'Remove the file and start again: all tokens then have to be made anew.',
  ENOSPC: 'The disk is full: make room on it, or name another one.',
  ESIDECARDAMAGE: 'Delete the file: it is built again from its segment at the next start.',
};

/** Text of a failure for people: message and advice for an operating error, the stack for a bug. */
export function failureText(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (!('code' in error)) return error.stack ?? error.message;
  const advice = adviceByCode[String(error.code)];
  return advice === undefined ? error.message : `${error.message}\n${advice}`;
}
