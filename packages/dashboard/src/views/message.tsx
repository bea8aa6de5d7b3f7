/** One message in a drawer: its payload as it was pushed, its state for each group, its traces, and its neighbours. */

import {
  type DeadLetter,
  jobHeaders,
  type MessageHeaders,
  type Peek,
  type PeekRecord,
  stringifyJson,
  taskOf,
  type Why,
} from '@lanemq/protocol';
import { act } from '../frame/notices.tsx';
import { go, linkInLane, linkTo, place } from '../frame/place.ts';
import { jobAdmin, useRetryWord } from '../jobs/questions.ts';
import { client } from '../live/client.ts';
import { useLive } from '../live/poller.ts';
import { Allowed, useWhoAmI } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Drawer } from '../parts/drawer.tsx';
import { ErrorText } from '../parts/error-text.tsx';
import { Failure } from '../parts/failure.tsx';
import { capitalised, itemNoun } from '../parts/item-noun.ts';
import { Mark } from '../parts/mark.tsx';
import { messageState } from '../parts/message-state.ts';
import { Name } from '../parts/name.tsx';
import { Time } from '../parts/time.tsx';
import { Value } from '../parts/value.tsx';
import { groupName } from '../parts/words.ts';
import { askToDeleteLetter, replayLetter, useLetterNoun } from './dead-letter-actions.tsx';
import { ParentLink } from './job.tsx';
import { askToCancel } from './lane-controls.tsx';
import { Results } from './results.tsx';

/** Finding the dead letters of a message reads all those of its lane. */
const lettersMillis = 60_000;
/** Each group costs a request in every poll. */
const resultGroupsMax = 10;

interface Facts {
  readonly queue: string;
  readonly lane: string;
  readonly offset: number;
  /** The filtered group whose offset this is. */
  readonly group: string | undefined;
  readonly why: Why;
}

export function MessageDrawer(facts: Facts) {
  const { queue, lane, offset, group } = facts;
  const peek = useLive(JSON.stringify(['message', queue, lane, offset, group]), ({ admin }) =>
    admin.peekTexts(queue, lane, { offset, limit: 1, group }),
  );
  const page = peek.value.value;
  const record = page?.records.find((each) => each.offset === offset);
  const text = record === undefined ? undefined : page?.texts[0];
  const noun = itemNoun(group !== undefined);
  return (
    <Drawer
      label={`${capitalised(noun)} ${offset}`}
      row={linkInLane(offset)}
      title={
        <>
          {capitalised(noun)} <code>{offset}</code>
        </>
      }
      close={linkInLane(null)}
      beside={
        <>
          <button
            type="button"
            disabled={page === undefined || offset <= page.logStart}
            onClick={() => go(linkInLane(offset - 1))}
          >
            Earlier
          </button>
          <button type="button" disabled={page?.next == null} onClick={() => go(linkInLane(offset + 1))}>
            Later
          </button>
        </>
      }
    >
      <Failure of={peek} />
      {page !== undefined &&
        record === undefined &&
        (offset >= page.nextOffset ? (
          <p class="empty">
            The lane has never had a {noun} {offset}.
          </p>
        ) : (
          <Removed {...facts} />
        ))}
      {record !== undefined && page !== undefined && <Record record={record} groups={page.groups} />}
      {record !== undefined && <a href={linkTo(['feed'], { since: record.createdAt })}>Show the feed from this time</a>}
      {record?.deadLetter === true && <Reasons {...facts} record={record} />}
      {record !== undefined && !record.states.some(({ state }) => state === 'cancelled') && (
        <Allowed right="read-write" on={queue}>
          <div class="buttons">
            <button type="button" onClick={() => askToCancel(queue, lane, record, noun)}>
              Cancel message …
            </button>
          </div>
        </Allowed>
      )}
      {record !== undefined && page !== undefined && (
        <Traces partitionId={page.partitionId} transactionId={record.transactionId} />
      )}
      {record?.states.slice(0, resultGroupsMax).map(({ group }) => (
        <Results key={group} id={record.id} {...{ queue, lane, group }} />
      ))}
      {record?.payloadAvailable === false && <p>The payload is gone, or encrypted with a missing key.</p>}
      {text !== undefined && record?.payloadAvailable !== false && (
        <Payload {...{ queue, lane, text }} headers={record?.headers} />
      )}
    </Drawer>
  );
}

interface PayloadFacts {
  readonly queue: string;
  readonly lane: string;
  readonly text: string;
  readonly headers: MessageHeaders | undefined;
}

function Payload(facts: PayloadFacts) {
  return (
    <Value title="Payload" text={facts.text}>
      <Allowed right="write-only" on={facts.queue} action="push">
        <ActionButton run={() => pushCopy(facts)}>Push a copy</ActionButton>
      </Allowed>
    </Value>
  );
}

/** The dead letters of a message, one for each group that failed it. */
async function lettersOf({ queue, lane, offset, group, why }: Facts): Promise<DeadLetter[]> {
  const letters = await jobAdmin.value.deadLettersAt(offset, { queue, partition: lane, consumerGroup: group });
  // A filtered group has another message at this offset.
  const others = why.groups.filter((each) => each.filtered && each.group !== group).map((each) => each.group);
  return letters.filter(({ consumerGroup }) => !others.includes(consumerGroup));
}

/** With a group in the URL, only that group's dead letter can be replayed or deleted. */
function Reason({ letter }: { readonly letter: DeadLetter }) {
  const { queue, consumerGroup, errorMessage, failedAt } = letter;
  const verb = useRetryWord(queue);
  const noun = useLetterNoun()(letter);
  return (
    <section class="letter">
      <ErrorText text={errorMessage}>
        {groupName(consumerGroup)} dead-lettered it <Time at={failedAt} />
      </ErrorText>
      {(place.value.query['group'] || consumerGroup) === consumerGroup && (
        <div class="buttons">
          <Allowed right="read-write" on={queue}>
            <ActionButton run={() => replayLetter(letter, noun)}>
              {verb} for <Name text={groupName(consumerGroup)} />
            </ActionButton>
          </Allowed>
          <Allowed right="admin" on={queue}>
            <button type="button" onClick={() => askToDeleteLetter(letter, noun)}>
              Delete the dead letter …
            </button>
          </Allowed>
        </div>
      )}
    </section>
  );
}

function Reasons({ record, ...facts }: Facts & { readonly record: PeekRecord }) {
  const dead = record.states.filter(({ state }) => state === 'dead').map(({ group }) => group);
  const key = JSON.stringify(['dead letters', facts.queue, facts.lane, facts.offset, facts.group, dead]);
  const letters = useLive(key, () => lettersOf(facts), lettersMillis).value.value;
  return (
    <>
      {letters?.map((letter) => (
        <Reason key={letter.id} letter={letter} />
      ))}
    </>
  );
}

/** A message that is no longer in its lane may still be there as a dead letter. */
function Removed(facts: Facts) {
  const { queue, lane, offset, group } = facts;
  const found = useLive(
    JSON.stringify(['dead letter', queue, lane, offset, group]),
    async ({ admin }) => {
      const letters = await lettersOf(facts);
      return { letters, text: letters.length === 0 ? null : await admin.getDeadLetterText(letters[0]) };
    },
    lettersMillis,
  ).value.value;
  if (found === undefined) return null;
  const { letters, text } = found;
  return (
    <>
      <p>This message is no longer stored in its lane.</p>
      {letters.map((letter) => (
        <Reason key={letter.id} letter={letter} />
      ))}
      {text !== null && (
        <>
          <Results id={letters[0].messageId} group={letters[0].consumerGroup} {...{ queue, lane }} />
          <Payload {...{ queue, lane, text }} headers={letters[0].headers} />
        </>
      )}
    </>
  );
}

function Record({ record, groups }: { readonly record: PeekRecord; readonly groups: Peek['groups'] }) {
  return (
    <dl class="details">
      {taskOf(record.data) !== null && (
        <div>
          <dt>Task</dt>
          <dd>
            <code>{taskOf(record.data)}</code>
          </dd>
        </div>
      )}
      <div>
        <dt>Pushed</dt>
        <dd>
          <Time at={record.createdAt} />
        </dd>
      </div>
      {record.dueAt !== undefined && (
        <div>
          <dt>Due</dt>
          <dd>
            <Time at={record.dueAt} />
          </dd>
        </div>
      )}
      <div>
        <dt>transactionId</dt>
        <dd>
          <code>{record.transactionId}</code>
        </dd>
      </div>
      {record.traceId != null && (
        <div>
          <dt>traceId</dt>
          <dd>
            <TraceLink traceId={record.traceId.replaceAll('-', '')} text={record.traceId} />
          </dd>
        </div>
      )}
      {Object.entries(record.headers ?? {}).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>
            <HeaderValue name={name} value={value} />
          </dd>
        </div>
      ))}
      {record.producerSub != null && (
        <div>
          <dt>Pushed by</dt>
          <dd>{record.producerSub}</dd>
        </div>
      )}
      {record.states.map(({ group, until }) => {
        const committed = groups.find((each) => each.group === group)?.committed;
        const head = committed === undefined ? null : committed + 1;
        const { state, word } = messageState(record, { group, head });
        return (
          <div key={group}>
            <dt>{groupName(group)}</dt>
            <dd class="state">
              <Mark state={state} /> {word} {until !== null && <Time at={until} />}
            </dd>
          </div>
        );
      })}
    </dl>
  );
}

function HeaderValue({ name, value }: { readonly name: string; readonly value: string }) {
  if (name === 'traceparent') return <TraceLink traceId={value.split('-')[1]} text={value} />;
  return name === 'lanemq-parent' ? <ParentLink header={value} /> : <code>{value}</code>;
}

/** `traceId`: 32 hexadecimal digits, as tracing systems have them. A link only where the broker knows where traces are shown. */
function TraceLink({ traceId, text }: { readonly traceId: string | undefined; readonly text: string }) {
  const address = useWhoAmI().value.value?.traceUrl;
  if (address == null || !/^[\da-f]{32}$/i.test(traceId ?? '')) return <code>{text}</code>;
  return (
    <a href={address.replaceAll('{traceId}', traceId ?? '')} target="_blank" rel="noreferrer">
      <code>{text}</code>
    </a>
  );
}

function Traces({ partitionId, transactionId }: { readonly partitionId: string; readonly transactionId: string }) {
  const traces = useLive(JSON.stringify(['traces', partitionId, transactionId]), ({ admin }) =>
    admin.getTracesForMessage(partitionId, transactionId),
  );
  const rows = traces.value.value?.traces ?? [];
  if (rows.length === 0) return null;
  return (
    <section>
      <h3>Traces</h3>
      <ul class="traces">
        {rows.map(({ id, createdAt, eventType, worker, data }) => (
          <li key={id}>
            <Time at={createdAt} /> {eventType} {worker !== null && <span class="quiet">by {worker}</span>}
            {data !== null && <code class="glimpse">{stringifyJson(data)}</code>}
          </li>
        ))}
      </ul>
    </section>
  );
}

/** As in a replay, a copy keeps its priority, but must neither expire at once nor replace a newer job of its key. */
const uncopiedHeaders: readonly string[] = Object.values(jobHeaders).filter((name) => name !== jobHeaders.priority);

/** Pushes the payload again as a new message, byte for byte, with its headers. */
async function pushCopy({ queue, lane, text, headers = {} }: PayloadFacts): Promise<void> {
  const copied = Object.entries(headers).filter(([name]) => !uncopiedHeaders.includes(name));
  const entry = { value: text, ...(copied.length > 0 && { headers: Object.fromEntries(copied) }) };
  await act(
    () => client.value.queue(queue).partition(lane).pushTexts([entry]),
    ([{ offset }]) => `A copy is at the end of the lane, as message ${offset}.`,
  );
}
