/** Everything that a text names. Lanes come with their answer, so that looking for a customer says why he gets nothing. */

import { linkTo, messageLink } from '../frame/place.ts';
import { type Hit, search } from '../frame/search.tsx';
import { useApplication } from '../jobs/questions.ts';
import { useLive } from '../live/poller.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Mark, stateOfStanding } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Sentence, Time } from '../parts/time.tsx';
import { count } from '../parts/words.ts';

const transactionsMax = 20;

export function FindView({ text }: { readonly text: string }) {
  const application = useApplication().value.value;
  const found = useLive(JSON.stringify(['find', text, application?.queues]), () => search(application, text));
  const hits = found.value.value;
  return (
    <>
      <Heading title={text} isName />
      <Failure of={found} />
      <Table
        title="Results"
        rows={hits}
        keyOf={({ link }) => link}
        columns={[
          { name: 'Name', cell: ({ link, name }) => <RowLink to={link}>{name}</RowLink> },
          { name: 'Resource', cell: ({ kind, within }) => (within === null ? kind : `${kind} in ${within}`) },
          { name: 'State', kind: 'text', cell: (hit) => (hit.kind === 'lane' ? <Answer hit={hit} /> : null) },
        ]}
        empty={
          <>
            Nothing matches. Customers and lanes match by full name only; open a <a href={linkTo(['queues'])}>queue</a>{' '}
            to search its lanes by prefix.
          </>
        }
      />
      <Transactions text={text} />
    </>
  );
}

/** Messages whose transactionId is the text, among the newest of all queues. Looking for them is much work: it is done once. */
function Transactions({ text }: { readonly text: string }) {
  const limit = useRowLimit('messages', transactionsMax);
  const found = useLive(
    JSON.stringify(['transactions', text, limit.rows]),
    ({ admin }) => admin.listMessages({ transactionId: text, from: '1970-01-01T00:00:00Z', limit: limit.rows }),
    Number.POSITIVE_INFINITY,
  );
  return (
    <Table
      title="Messages with this transactionId"
      rows={found.value.value?.messages}
      limit={limit}
      keyOf={({ id }) => id}
      columns={[
        {
          name: 'Message',
          cell: ({ queue, partition, offset = 0 }) => (
            <RowLink to={messageLink(queue, partition, offset)}>
              {partition} {count(offset)}
            </RowLink>
          ),
        },
        { name: 'Queue', cell: ({ queue }) => queue },
        { name: 'Pushed', cell: ({ createdAt }) => <Time at={createdAt} /> },
      ]}
      empty="No match in the newest 10,000 messages. For an older message, open its lane and search there."
    />
  );
}

/** The group with the most trouble, in a sentence. */
function Answer({ hit: { name, within } }: { readonly hit: Hit }) {
  const queue = within ?? '';
  const why = useLive(JSON.stringify(['why', queue, name]), ({ admin }) => admin.why(queue, name));
  const worst = why.value.value?.groups[0];
  if (worst === undefined) return null;
  return (
    <span class="state">
      <Mark state={stateOfStanding(worst)} />
      <span>
        <Sentence text={worst.text} />
      </span>
    </span>
  );
}
