/** Which view an address shows. A new view is one line here, and one in `frame/entries.ts`. */
import type { ComponentChildren } from 'preact';
import type { Place } from '../frame/place.ts';
import { useApplication } from '../jobs/questions.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { Later, LaterJobs, LaterKeys, LaterQueuesV1, LaterTenants } from './later.tsx';
import { NowView } from './now.tsx';

export interface ShownView {
  /** Title of the browser's tab. */
  readonly title: string;
  readonly content: ComponentChildren;
}

function wholeNumber(text: string | undefined): number | null {
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : null;
}

function ofQueue([, queue, part, lane, offset]: readonly string[], query: Place['query']): ShownView {
  if (queue === undefined) return { title: 'Queues', content: <Later show={({ QueuesView }) => <QueuesView />} /> };
  if (part === 'accounts' && lane !== undefined) {
    const key = JSON.stringify([queue, lane]);
    return {
      title: `${lane} in ${queue}`,
      content: <Later show={({ AccountView }) => <AccountView key={key} queue={queue} account={lane} />} />,
    };
  }
  if (part === 'messages') {
    return {
      title: `Messages in ${queue}`,
      content: <Later show={({ MatchesView }) => <MatchesView queue={queue} />} />,
    };
  }
  if (part !== 'lanes' || lane === undefined) {
    return { title: queue, content: <Later show={({ QueueView }) => <QueueView key={queue} queue={queue} />} /> };
  }
  const key = JSON.stringify([queue, lane]);
  const from = wholeNumber(query['from']);
  const id = query['id'];
  return {
    title: `${lane} in ${queue}`,
    content: id ? (
      <Later show={({ MessageById }) => <MessageById {...{ queue, lane, id }} />} />
    ) : (
      <Later
        show={({ LaneView }) => (
          <LaneView key={key} {...{ queue, lane, group: query['group'], from, open: wholeNumber(offset) }} />
        )}
      />
    ),
  };
}

function ofGroup([, group, queue]: readonly string[]): ShownView {
  if (group === undefined || queue === undefined) {
    return { title: 'Groups', content: <Later show={({ GroupsView }) => <GroupsView />} /> };
  }
  const key = JSON.stringify([group, queue]);
  return {
    title: `${group} on ${queue}`,
    content: <Later show={({ GroupView }) => <GroupView key={key} group={group} queue={queue} />} />,
  };
}

function ofKeys([, namespace, key]: readonly string[]): ShownView {
  if (namespace === undefined)
    return { title: 'Keys and locks', content: <LaterKeys show={({ KeysView }) => <KeysView />} /> };
  return {
    title: `Keys of ${namespace}`,
    content: (
      <LaterKeys show={({ KeysOfNamespace }) => <KeysOfNamespace key={namespace} namespace={namespace} open={key} />} />
    ),
  };
}

function ofQueuesV1([, namespace, queue, partition, open]: readonly string[]): ShownView {
  if (namespace === undefined || queue === undefined) {
    return { title: 'Queues of queue/v1', content: <LaterQueuesV1 show={({ QueuesV1View }) => <QueuesV1View />} /> };
  }
  const facts = { namespace, queue, partition: wholeNumber(partition), open };
  return {
    title: `${namespace}/${queue}`,
    content: <LaterQueuesV1 show={({ QueueV1View }) => <QueueV1View key={`${namespace}/${queue}`} {...facts} />} />,
  };
}

type TaskViewName = keyof typeof import('../jobs/views.ts');

function TaskView({ name, id = '' }: { readonly name: TaskViewName; readonly id?: string }) {
  const live = useApplication();
  const application = live.value.value;
  if (application === undefined) return <Failure of={live} />;
  return <LaterJobs show={({ [name]: View }) => <View key={id} {...{ application, id }} />} />;
}

export function viewOf({ path, query }: Place, home: string | undefined): ShownView {
  switch (path[0] ?? home) {
    case undefined:
      return { title: '', content: null };
    case 'jobs':
      if (path.length > 1) return { title: 'Job', content: <TaskView name="JobPage" id={path[1]} /> };
      return { title: 'Jobs', content: <TaskView name="JobsView" /> };
    case 'tasks':
      return { title: 'Tasks', content: <TaskView name="TasksView" /> };
    case 'schedules':
      return { title: 'Schedules', content: <TaskView name="SchedulesView" /> };
    case 'workers':
      return { title: 'Workers', content: <TaskView name="WorkersView" /> };
    case 'overview':
      return { title: 'Overview', content: <NowView /> };
    case 'queues':
      return ofQueue(path, query);
    case 'groups':
      return ofGroup(path);
    case 'dead':
      return { title: 'Dead letters', content: <Later show={({ DeadLettersView }) => <DeadLettersView />} /> };
    case 'due':
      return { title: 'Delayed messages', content: <Later show={({ DueView }) => <DueView />} /> };
    case 'feed':
      return { title: 'Feed', content: <Later show={({ FeedView }) => <FeedView />} /> };
    case 'keys':
      return ofKeys(path);
    case 'ephemeral':
      return { title: 'Ephemeral queues', content: <Later show={({ EphemeralView }) => <EphemeralView />} /> };
    case 'v1':
      return ofQueuesV1(path);
    case 'tenants':
      return { title: 'Tenants', content: <LaterTenants show={({ TenantsView }) => <TenantsView open={path[1]} />} /> };
    case 'more':
      return { title: 'More', content: <Later show={({ MoreView }) => <MoreView />} /> };
    case 'changes':
      return { title: 'Audit log', content: <Later show={({ ChangesView }) => <ChangesView />} /> };
    case 'broker':
      return { title: 'Broker', content: <Later show={({ BrokerView }) => <BrokerView />} /> };
    case 'find':
      return {
        title: query['text'] ?? 'Search',
        content: <Later show={({ FindView }) => <FindView text={query['text'] ?? ''} />} />,
      };
    default:
      return { title: 'Not found', content: <Heading title="Page not found" /> };
  }
}
