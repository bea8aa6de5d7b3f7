/**
 * Generates docs/reference/access.md, docs/reference/cli.md, docs/reference/errors.md and docs/reference/options.md from the tables in the code.
 *
 *   node scripts/generate-docs.mjs           writes the files
 *   node scripts/generate-docs.mjs --check   fails when a file differs from what would be written
 *
 * Needs a build. A test runs the check.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { flagText, meaningText, operandsText } from '../packages/broker/dist/src/cli/arguments.js';
import { commands } from '../packages/broker/dist/src/cli/commands.js';
import { optionsMarkdown } from '../packages/broker/dist/src/config/mod.js';
import { routes } from '../packages/broker/dist/src/http/routes.js';
import { errorTable, limits, queueOptionTable, roles, rolesByAccess } from '../packages/protocol/dist/mod.js';

const notice = '<!-- Made by scripts/generate-docs.mjs from tables in the code. Edit those. -->';

function table(head, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(head), `|${head.map(() => '---').join('|')}|`, ...rows.map(line)].join('\n');
}

function errorsPage() {
  const rows = Object.entries(errorTable).map(([code, { status, retriable, meaning }]) => [
    `\`${code}\``,
    status,
    retriable ? 'yes' : 'no',
    meaning,
  ]);
  return `${notice}

# Errors

Every refusal has a status and, in its JSON body, \`error\` (for people; may be reworded) and \`code\` (for programs;
keeps its meaning for ever). A body of a successful answer has no \`error\` on its top level; an extension that renewed no lease says \`success: false\` and why.

${table(['Code', 'Status', 'Send again?', 'Meaning'], rows)}

- "Send again" means unchanged, after the \`Retry-After\` header when there is one: 1 second with 503 and 507, 1 to 5 at
  random with \`overloaded\`. Answers that are not to be sent again will be refused again.
- \`outcome_unknown\` and \`internal\` may have been done. Pushes with a transactionId and acks with their leaseId can be
  repeated without harm; a repeat of anything else may do it twice.
- A body over the limit is answered 413 in plain text, and the connection is closed: the rest of it is not read.
- A pop answers 400 as \`{"success":false,"error":…,"messages":[]}\`, without a code.
- Replays and deletions of dead letters that find none (404), and replays whose push was refused (409), have no \`code\`:
  \`result\` and \`reason\` say it ([dead letters](http/README.md#replaying-and-deleting-dead-letters)).
- \`name_too_long\` has status 400 where it is about a trace.
- Under \`/queue/v1\` and \`/graph/v3\` the body is \`{"timestamp","status","error","message"}\`, where \`error\` is the phrase of the status
  ([queue/v1](queue-v1.md#conventions)). The client finds the code by the status; a 503 is \`outcome_unknown\` to it.
- What is not HTTP is answered 400, 408 (too slow) or 431 (headers too large) with code \`bad_request\`, and the
  connection is closed.
`;
}

function defaultOf({ type, default: value }) {
  return type === 'text' && value === '' ? '`""`' : `\`${value}\``;
}

function valuesOf({ type, min, max }) {
  return type === 'integer' ? `${min} to ${max}` : type === 'boolean' ? 'true or false' : 'text';
}

function optionsPage() {
  const queueRows = Object.entries(queueOptionTable).map(([name, facts]) => [
    `\`${name}\``,
    valuesOf(facts),
    defaultOf(facts),
    facts.meaning,
  ]);
  const limitRows = Object.entries(limits).map(([name, value]) => [`\`${name}\``, value]);
  return `${notice}

# Options

## Of the broker

For \`lanemq serve\`. An option comes from its flag, else from its variables in the order given, else from its default.
Unknown flags and values out of bounds are refused. Bytes may be written with KiB, MiB or GiB.

${optionsMarkdown()}
## Of a queue

Set by \`POST /api/v1/configure\`; \`null\` is the default. \`maxQueueSize\` is a second name of \`maxSize\`. Unknown names
are ignored; values out of bounds are refused, but for \`minPopWaitTime\`, which is clamped.
\`setOptions\` in answers names those that a client set, also to their default: for some of the others
[something else is in force](http/README.md#what-is-in-force) than the value shown.

${table(['Option', 'Values', 'Default', 'Meaning'], queueRows)}

## Fixed limits

Of the contract; those that an option can change are the option's default.

${table(['Limit', 'Value'], limitRows)}
`;
}

const accessMeanings = {
  public: 'nothing, not even a token',
  identified: 'a valid token',
  'write-only': 'the right to store messages',
  'read-only': 'the right to look at things',
  'read-write': 'the right to consume, and to change what consumers change',
  admin: 'the right to delete, and to change the broker itself',
};

function accessPage() {
  const levels = Object.entries(rolesByAccess).map(([access, accepted]) => [
    `\`${access}\``,
    accessMeanings[access],
    ...roles.map((role) => (accepted === null || accepted.includes(role) ? 'yes' : 'no')),
  ]);
  const actionOf = ({ audit }) => (audit === 'reading' || audit === 'traffic' ? '' : `\`${audit}\``);
  const rows = routes.map((route) => [`\`${route.method} ${route.path}\``, `\`${route.access}\``, actionOf(route)]);
  return `${notice}

# Who may call which route

On a broker with \`--auth tokens\` ([guide](../operations/authentication.md)). Each route asks for one of these:

${table(['Access', 'Asks for', ...roles.map((role) => `\`${role}\``)], levels)}

The roles are sets, not steps: \`write-only\` cannot read, and \`read-only\` cannot push. A token may have several roles.
The metrics are open to everybody unless \`--public-paths\` leaves them out. If several rows match a request, the first one counts;
\`*\` stands for a name, \`**\` for a name with slashes. Requests to a route with an action are in the [audit log](http/README.md#audit-log); the others read, or
are the daily work of producers and consumers.

${table(['Route', 'Access', 'Action'], rows)}
`;
}

function commandSection({ name, summary, details, operands, flags }) {
  const rows = [
    ...operands.map((operand) => [`\`${operand.name}\``, operand.meaning]),
    ...flags
      .filter(({ flag }) => !sharedFlags.includes(flag))
      .map((facts) => [`\`${flagText(facts)}\``, meaningText(facts)]),
  ];
  const text =
    `### ${name}\n\n\`lanemq ${name}${operandsText(operands)}\`\n\n${summary} ${details.replaceAll('\n', ' ')}`.trimEnd();
  return rows.length === 0 ? text : `${text}\n\n${table(['Argument', 'Meaning'], rows)}`;
}

/** Flags of all commands that call a broker. */
const sharedFlags = ['--output', '--url', '--profile'];

function cliPage() {
  const shared = commands.find(({ name }) => name === 'status').flags.filter(({ flag }) => sharedFlags.includes(flag));
  const rows = shared.map((facts) => [`\`${flagText(facts)}\``, facts.meaning]);
  return `${notice}

# Command line

\`lanemq\` runs the broker, and does by hand or in a script what the dashboard does.

\`\`\`sh
lanemq status                                 # is everything all right?
lanemq why orders customer-42                 # why does this customer's lane not move?
lanemq lanes orders --stuck                   # which others stand still?
lanemq dead orders --causes                   # what failed, and why
lanemq redrive orders --error timeout --dry-run
lanemq pop orders --group billing | tee message.json | my-handler && lanemq ack < message.json
\`\`\`

- The order is always queue, lane; \`--group\` names the group.
- **On a terminal** results are tables, **in a pipe** JSON lines with the names of the [API](http/README.md).
- **A command never waits for an answer that nobody can give**: without a terminal nothing is asked. What destroys needs
  \`--yes\`, and says with \`--dry-run\` how much it would be.
- Times are ISO times, or lengths: \`2h\` is two hours ago, or in two hours where the future is meant. Units: \`ms\`, \`s\`, \`m\`, \`h\`, \`d\`.

| Exit code | Meaning |
|---|---|
| 0 | done |
| 1 | failed; with \`why --check\`: the lane is stuck |
| 2 | the command line is wrong, or \`--yes\` is missing |
| 3 | the broker was not reached, or asks to try again |
| 4 | the token is missing, or does not allow it |
| 5 | what was named does not exist, or there is no message |

## Which broker

The flags decide, then \`LANEMQ_URL\` and \`LANEMQ_TOKEN\`, then the profile in use. A token is never a flag: other users of the machine
could read it.

${table(['Flag', 'Meaning'], rows)}

\`\`\`sh
LANEMQ_TOKEN=… lanemq profile save prod --url https://queues.example.com --protected
lanemq --help && lanemq status --profile prod
\`\`\`

Profiles lie in \`$XDG_CONFIG_HOME/lanemq/config.json\`, which only its user can read. With a protected one, what destroys wants
the name of the queue typed, or \`--yes=NAME\`, and \`bench\` is refused. The token of a profile goes to its own address only.

## Commands

${commands.map(commandSection).join('\n\n')}
`;
}

const pages = {
  'docs/reference/access.md': accessPage(),
  'docs/reference/cli.md': cliPage(),
  'docs/reference/errors.md': errorsPage(),
  'docs/reference/options.md': optionsPage(),
};
const root = new URL('../', import.meta.url);
const isCheck = process.argv.includes('--check');

function current(path) {
  try {
    return readFileSync(new URL(path, root), 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return '';
    throw error;
  }
}

const stale = Object.entries(pages).filter(([path, text]) => current(path) !== text);
for (const [path, text] of stale) {
  if (isCheck) process.stderr.write(`${path} is not what the tables say; run node scripts/generate-docs.mjs\n`);
  else writeFileSync(new URL(path, root), text);
}
process.exitCode = isCheck && stale.length > 0 ? 1 : 0;
