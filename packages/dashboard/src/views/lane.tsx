/** Why a lane does not move: a sentence for each group, buttons that mend it, and the messages in their order. */

import type { OperatorClient } from '@lanemq/client/operator';
import type { LaneStanding, Peek, PeekRecord, Why } from '@lanemq/protocol';
import { useLayoutEffect } from 'preact/hooks';
import { say } from '../frame/notices.tsx';
import { changeQuery, go, groupLink, laneLink, linkInLane, linkTo, queueLink, redirect } from '../frame/place.ts';
import { broker } from '../live/broker.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { capitalised, itemNoun } from '../parts/item-noun.ts';
import { Mark, stateOfStanding } from '../parts/mark.tsx';
import { taskColumns } from '../parts/message-search.tsx';
import { messageState } from '../parts/message-state.ts';
import { RowLink } from '../parts/row-link.tsx';
import { type Column, Table } from '../parts/table.tsx';
import { Sentence, Time } from '../parts/time.tsx';
import { count, counted, groupName } from '../parts/words.ts';
import { LaneControls } from './lane-controls.tsx';
import { LaneHelp } from './lane-help.tsx';
import { askToJump } from './lane-jump.tsx';
import { MessageDrawer } from './message.tsx';

const pageSize = 24;
/** Characters of a payload in the table. */
const glimpseLength = 200;
/** Settled messages that are shown before the first one that is not. */
const settledShown = 3;
/** Groups with a column of their own; the others are in the sentences above. */
const groupsShown = 4;

interface Facts {
  readonly queue: string;
  readonly lane: string;
  /** The group whose answer stands first; default: the one with the most trouble. */
  readonly group: string | undefined;
  /** Offset of the first message in the table; default: where the furthest group is. */
  readonly from: number | null;
  /** Offset of the message in the drawer; null: none is open. */
  readonly open: number | null;
}

function firstShown({ groups, logStart, nextOffset }: Why): number {
  const heads = groups.flatMap(({ head }) => (head === null ? [] : [head]));
  const head = heads.length === 0 ? nextOffset - settledShown * 2 : Math.min(...heads);
  return Math.max(logStart, head - settledShown);
}

/** A filtered group numbers its matches itself, so the table shows either its matches or the lane with the other groups. */
async function loadLane(admin: OperatorClient['admin'], queue: string, lane: string, group: string | undefined) {
  const why = await admin.why(queue, lane);
  const own = why.groups.find((each) => each.filtered && each.group === group);
  if (own === undefined) return { why, listed: { ...why, groups: why.groups.filter(({ filtered }) => !filtered) } };
  const { partitionId, logStart, nextOffset } = await admin.peek(queue, lane, { group, limit: 1 });
  return { why, listed: { ...why, partitionId, logStart, nextOffset, groups: [own] }, filteredBy: group };
}

export function LaneView({ queue, lane, group, from, open }: Facts) {
  const why = useLive(JSON.stringify(['why', queue, lane, group]), ({ admin }) => loadLane(admin, queue, lane, group));
  const answer = why.value.value;
  const start = from ?? (answer === undefined ? null : firstShown(answer.listed));
  const { logStart = 0, nextOffset = 0 } = answer?.listed ?? {};
  const isStored = open !== null && open >= logStart && open < nextOffset;
  // An open message stands among its neighbours.
  useLayoutEffect(() => {
    if (isStored && start !== null && (open < start || open >= start + pageSize))
      changeQuery({ from: String(Math.max(logStart, open - settledShown)) });
  });
  return (
    <>
      <Heading
        up={[
          ['Queues', linkTo(['queues'])],
          [queue, queueLink(queue)],
        ]}
        title={lane}
        isName
      >
        {answer !== undefined && <LaneControls why={answer.why} />}
      </Heading>
      <Failure of={why} />
      {answer?.why.rate && (
        <p class="quiet">
          Rate limit {answer.why.rate.overridden ? 'of this lane' : 'from the queue'}:{' '}
          {answer.why.rate.maxPerSecond === 0 ? 'none' : `${answer.why.rate.maxPerSecond} per second`}
        </p>
      )}
      {answer !== undefined && <Answers queue={queue} lane={lane} group={group} why={answer.why} />}
      {answer?.why.unmatched && <Unmatched {...answer.why} />}
      {answer !== undefined && start !== null && (
        <Messages queue={queue} lane={lane} start={start} why={answer.listed} group={answer.filteredBy} open={open} />
      )}
      {open !== null && answer !== undefined && (
        <MessageDrawer queue={queue} lane={lane} offset={open} group={answer.filteredBy} why={answer.why} />
      )}
    </>
  );
}

function Unmatched({ queue, unmatched = [] }: Why) {
  return (
    <ul class="others" aria-label="Groups without a match">
      {unmatched.map(({ group, where, catchingUp }) => (
        <li key={group}>
          <Mark state="settled" />
          <a href={groupLink(group, queue)}>{groupName(group)}</a>
          <span>
            No message of this lane has matched <code>{where}</code>.{catchingUp && ' Still backfilling.'}
          </span>
        </li>
      ))}
    </ul>
  );
}

function Answers({ queue, lane, group, why }: Pick<Facts, 'queue' | 'lane' | 'group'> & { readonly why: Why }) {
  if (why.groups.length === 0) {
    if (why.unmatched) return null;
    return (
      <section class="answer">
        <p class="sentence">
          <Mark state="unattended" />
          <span>No group reads this queue. {counted(why.nextOffset - why.logStart, 'message')} in the lane.</span>
        </p>
      </section>
    );
  }
  const first = why.groups.find((standing) => standing.group === group) ?? why.groups[0];
  const others = why.groups.filter((standing) => standing !== first);
  return (
    <>
      <section class="answer" aria-label="Diagnosis">
        <p class="sentence">
          <Mark state={stateOfStanding(first)} />
          <span>
            <Sentence text={first.text} />
          </span>
        </p>
        <Details queue={queue} lane={lane} standing={first} />
        <LaneHelp queue={queue} lane={lane} standing={first} isListed={!first.filtered || first.group === group} />
      </section>
      {others.length > 0 && (
        <ul class="others" aria-label="Other groups">
          {others.map((standing) => (
            <li key={standing.group}>
              <Mark state={stateOfStanding(standing)} />
              <a href={laneLink(queue, lane, standing.group)}>{groupName(standing.group)}</a>
              <span>
                <Sentence text={standing.text} />
              </span>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

function Details({ queue, lane, standing }: Pick<Facts, 'queue' | 'lane'> & { readonly standing: LaneStanding }) {
  const { group, reasons, behind, oldestAt, triedSince } = standing;
  const first = reasons[0];
  const rows: [string, preact.ComponentChildren][] = [
    ['Group', <a href={groupLink(group, queue)}>{groupName(group)}</a>],
  ];
  if (standing.filtered)
    rows.push([
      'Counts only matches of',
      <a href={laneLink(queue, lane, group)}>
        <code>{standing.where}</code>
      </a>,
    ]);
  if (first !== undefined && 'consumer' in first) rows.push(['Worker', first.consumer ?? first.address ?? 'unknown']);
  if (triedSince !== undefined) rows.push(['Blocked since', <Time at={triedSince} />]);
  if (first?.since != null && first.since !== triedSince) rows.push(['Since', <Time at={first.since} />]);
  if (first?.until != null) rows.push([first.kind === 'retrying' ? 'Next retry' : 'Until', <Time at={first.until} />]);
  if (first?.kind === 'retrying') {
    rows.push([
      'Failures',
      first.failuresMax === null ? count(first.failures) : `${first.failures} of ${first.failuresMax}`,
    ]);
  }
  if (oldestAt !== null) rows.push(['Pushed', <Time at={oldestAt} />]);
  if (behind > 0) rows.push(['Queued behind it', counted(behind, 'message')]);
  return (
    <dl class="details">
      {rows.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

interface MessagesFacts extends Pick<Facts, 'queue' | 'lane' | 'group' | 'open'> {
  readonly start: number;
  readonly why: Why;
}

function Messages({ queue, lane, group, start, why, open }: MessagesFacts) {
  const peek = useLive(JSON.stringify(['peek', queue, lane, group, start]), ({ admin }) =>
    admin.peekTexts(queue, lane, { offset: start, limit: pageSize, group }),
  );
  const page = peek.value.value;
  const turnTo = (offset: number): void => redirect(linkInLane(null, { from: String(offset) }));
  const turn = (text: string, offset: number | false) => (
    <button type="button" disabled={offset === false} onClick={() => turnTo(Number(offset))}>
      {text}
    </button>
  );
  const lastStart = Math.max(why.logStart, why.nextOffset - pageSize);
  const groups = why.groups.slice(0, groupsShown);
  const texts = new Map(page?.records.map(({ id }, index) => [id, page.texts[index].slice(0, glimpseLength)]));
  const columns: Column<PeekRecord>[] = [
    {
      name: capitalised(itemNoun(group !== undefined)),
      cell: ({ offset = 0 }) => <RowLink to={linkInLane(offset)}>{count(offset)}</RowLink>,
    },
    ...taskColumns(page?.records),
    { name: 'Pushed', cell: ({ createdAt }) => <Time at={createdAt} /> },
    ...groups.map((standing) => ({
      name: groupName(standing.group),
      cell: (record: PeekRecord) => {
        const { state, word } = messageState(record, standing);
        return (
          <span class="state">
            <Mark state={state} /> {word}
          </span>
        );
      },
    })),
    { name: 'Payload', kind: 'text', cell: ({ id }) => <code class="glimpse">{texts.get(id)}</code> },
  ];
  return (
    <>
      <Failure of={peek} />
      {page !== undefined && <Picture page={page} groups={groups} open={open} />}
      <Table
        title={group === undefined ? 'Messages' : `Matches of ${group}`}
        rows={page?.records}
        keyOf={({ id }) => id}
        columns={columns}
        empty={why.nextOffset === why.logStart ? 'The lane has no stored messages.' : 'No more messages.'}
        beside={
          <span class="pages">
            {group !== undefined && (
              <a class="button" href={laneLink(queue, lane)}>
                All messages
              </a>
            )}
            <FindMessage partitionId={why.partitionId} />
            <button
              type="button"
              disabled={why.nextOffset === why.logStart}
              onClick={() => askToJump(why, group, turnTo)}
            >
              Go to …
            </button>
            <span class="pages">
              {turn('First', start > why.logStart && why.logStart)}
              {turn(
                'Earlier',
                start > why.logStart && Math.max(why.logStart, Math.min(start, why.nextOffset) - pageSize),
              )}
              {turn('Later', page?.next ?? false)}
              {turn('Last', (page?.next != null || start >= why.nextOffset) && start !== lastStart && lastStart)}
            </span>
          </span>
        }
      />
    </>
  );
}

/** Finds a message of the lane by its transactionId, whatever its age. */
function FindMessage({ partitionId }: Pick<Why, 'partitionId'>) {
  const find = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const text = String(new FormData(event.target as HTMLFormElement).get('id')).trim();
    if (text === '') return;
    const message = await broker.value.admin.getMessage(partitionId, text).catch((error: Error) => error);
    if (message instanceof Error) say(`${text}: ${message.message}`);
    else go(linkInLane(message.offset ?? 0));
  };
  return (
    <form class="filter" onSubmit={(event) => void find(event)}>
      <input type="search" name="id" aria-label="transactionId" placeholder="transactionId" autocomplete="off" />
    </form>
  );
}

interface PictureFacts {
  readonly page: Peek;
  readonly groups: readonly LaneStanding[];
  readonly open: number | null;
}

/** The lane as tracks, one for each group: its messages stand in line, the next one first. The table below says the same. */
function Picture({ page, groups, open }: PictureFacts) {
  const left = page.nextOffset - (page.records.at(-1)?.offset ?? page.nextOffset) - 1;
  if (page.records.length === 0) return null;
  return (
    <div class="picture" aria-hidden="true">
      {groups.map((standing) => (
        <div key={standing.group} class="track">
          <span class="label">{groupName(standing.group)}</span>
          <span class="wagons">
            {page.records.map((record) => (
              <span key={record.id} class={record.offset === open ? 'wagon open' : 'wagon'}>
                <Mark state={messageState(record, standing).state} />
              </span>
            ))}
          </span>
          {left > 0 && <span class="quiet">+{count(left)}</span>}
        </div>
      ))}
    </div>
  );
}
