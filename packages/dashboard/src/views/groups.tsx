/** All groups on all queues, the one with the oldest message first. */
import { useGroups } from '../live/questions.ts';
import { Failure } from '../parts/failure.tsx';
import { Heading } from '../parts/heading.tsx';
import { GroupTable } from './group-table.tsx';

export function GroupsView() {
  const groups = useGroups();
  return (
    <>
      <Heading title="Groups" />
      <Failure of={groups} />
      <GroupTable
        title="By age of the oldest message"
        groups={groups.value.value}
        showsQueue
        empty="No consumer groups. The first pop creates one."
      />
    </>
  );
}
