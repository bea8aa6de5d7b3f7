/** Lanes of a queue: those that need somebody, or those whose name begins with a text. There may be millions, so never all. */

import { limits, type RankedLane } from '@lanemq/protocol';
import { changeQuery, laneLink, place } from '../frame/place.ts';
import { useLive } from '../live/poller.ts';
import { Filter } from '../parts/filter.tsx';
import { Mark, stateOfStanding } from '../parts/mark.tsx';
import { useRowLimit } from '../parts/row-limit.ts';
import { RowLink } from '../parts/row-link.tsx';
import { Table } from '../parts/table.tsx';
import { Sentence } from '../parts/time.tsx';
import { count, groupName } from '../parts/words.ts';

const lanesShown = 10;
const sorts = [
  ['stuck', 'Stuck'],
  ['leased', 'Leased'],
  ['waiting', 'Ready'],
] as const;

interface Facts {
  readonly queue: string;
  /** Undefined: for each lane the group with the most trouble. */
  readonly group?: string;
}

export function LaneTable({ queue, group }: Facts) {
  const { query } = place.value;
  const prefix = query['lane'] ?? '';
  const sort = sorts.find(([name]) => name === query['sort'])?.[0] ?? 'stuck';
  const limit = useRowLimit('lanes', lanesShown, limits.lanesPageMax);
  const selection = { ...(prefix === '' ? { sort } : { prefix }), limit: limit.rows };
  const ranking = useLive(JSON.stringify(['lanes', queue, group, selection]), ({ admin }) =>
    admin.rankLanes(queue, { ...selection, ...(group === undefined ? {} : { group }) }),
  );
  const { lanes, total = 0, totalIsExact = true } = ranking.value.value ?? {};
  return (
    <Table
      title={lanes === undefined ? 'Lanes' : `Lanes: ${totalIsExact ? '' : 'at least '}${count(total)}`}
      rows={lanes}
      limit={limit}
      hasMore={lanes?.length === limit.rows && (total > limit.rows || !totalIsExact)}
      keyOf={({ partition }) => partition}
      beside={
        <span class="filters">
          <label class="filter">
            <span class="unseen">Which lanes</span>
            <select
              value={sort}
              disabled={prefix !== ''}
              onChange={(event) => changeQuery({ sort: event.currentTarget.value })}
            >
              {sorts.map(([name, text]) => (
                <option key={name} value={name}>
                  {text}
                </option>
              ))}
            </select>
          </label>
          <Filter label="Name prefix" value={prefix} change={(text) => changeQuery({ lane: text })} />
        </span>
      }
      columns={[
        {
          name: 'Lane',
          cell: ({ partition, standing }: RankedLane) => (
            <span class="state">
              {standing !== null && <Mark state={stateOfStanding(standing)} />}{' '}
              <RowLink to={laneLink(queue, partition, standing?.group)}>{partition}</RowLink>
            </span>
          ),
        },
        ...(group === undefined
          ? [
              {
                name: 'Group',
                cell: ({ standing }: RankedLane) => (standing === null ? '–' : groupName(standing.group)),
              },
            ]
          : []),
        {
          name: 'Why',
          kind: 'text',
          cell: ({ standing }) => (standing === null ? 'No group reads it.' : <Sentence text={standing.text} />),
        },
        {
          name: 'Lag',
          kind: 'figure',
          cell: ({ standing }) => (standing === null ? '–' : count(standing.head === null ? 0 : standing.behind + 1)),
        },
      ]}
      empty={prefix === '' ? 'None at this moment.' : 'No matching lanes.'}
    />
  );
}
