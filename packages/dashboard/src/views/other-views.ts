/** Views, and parts of them, that nobody begins with. They are loaded when the first view is there, or when they are needed. */
export { AccountView } from './account.tsx';
export { BrokerView } from './broker.tsx';
export { ChangesView } from './changes.tsx';
export { DeadLettersView } from './dead-letters.tsx';
export { DueView } from './due.tsx';
export { EphemeralView } from './ephemeral.tsx';
export { FeedView } from './feed.tsx';
export { FindView } from './find.tsx';
export { GroupView } from './group.tsx';
export { GroupsView } from './groups.tsx';
export { LaneView } from './lane.tsx';
export { MatchesView } from './matches.tsx';
export { MessageById } from './message-by-id.tsx';
export { MoreView } from './more.tsx';
export { QueueView } from './queue.tsx';
export { QueuesView } from './queues.tsx';
