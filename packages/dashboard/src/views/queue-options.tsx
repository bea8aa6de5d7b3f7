/** The options of a queue that somebody set, and a form for all of them. */

import type { QueueOptionChanges } from '@lanemq/client';
import { type QueueDetail, type QueueOptionName, queueOptionTable } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { client } from '../live/client.ts';
import { Allowed } from '../live/rights.tsx';
import { Table } from '../parts/table.tsx';

const names = Object.keys(queueOptionTable) as QueueOptionName[];

function changesIn(fields: FormData, { options }: QueueDetail): QueueOptionChanges {
  const changes: Record<string, number | boolean | string> = {};
  for (const name of names) {
    const { type } = queueOptionTable[name];
    const field = fields.get(name);
    const value = type === 'boolean' ? field !== null : type === 'integer' ? Number(field) : String(field ?? '');
    if (value !== options[name]) changes[name] = value;
  }
  return changes as QueueOptionChanges;
}

function edit(detail: QueueDetail): void {
  const { name: queue, options } = detail;
  ask({
    title: `Options of ${queue}`,
    button: 'Save',
    body: (
      <div class="options">
        {names.map((name) => {
          const facts = queueOptionTable[name];
          const value = options[name];
          return (
            <div key={name}>
              <label for={`option-${name}`}>
                <code>{name}</code>
              </label>
              {facts.type === 'boolean' ? (
                <input type="checkbox" id={`option-${name}`} name={name} checked={value === true} />
              ) : facts.type === 'integer' ? (
                <input
                  type="number"
                  id={`option-${name}`}
                  name={name}
                  min={facts.min}
                  max={facts.max}
                  value={Number(value)}
                  required
                />
              ) : (
                <input id={`option-${name}`} name={name} value={String(value)} />
              )}
              <span class="quiet">{facts.meaning}</span>
            </div>
          );
        })}
      </div>
    ),
    run: async (fields) => {
      const changes = changesIn(fields, detail);
      const before = Object.fromEntries(Object.keys(changes).map((name) => [name, options[name as QueueOptionName]]));
      if (Object.keys(changes).length === 0) return true;
      return act(
        () => client.value.queue(queue).configure(changes),
        ({ warnings = [] }) => ['Options saved.', ...warnings].join(' '),
        () => client.value.queue(queue).configure(before as QueueOptionChanges),
      );
    },
  });
}

export function QueueOptions({ detail }: { readonly detail: QueueDetail }) {
  const { setOptions = [], options } = detail;
  return (
    <Table
      title="Configured options"
      rows={names.filter((name) => setOptions.includes(name))}
      keyOf={(name) => name}
      beside={
        <Allowed right="read-write">
          <button type="button" onClick={() => edit(detail)}>
            Edit …
          </button>
        </Allowed>
      }
      columns={[
        { name: 'Option', cell: (name) => <code>{name}</code> },
        { name: 'Value', cell: (name) => <code>{String(options[name])}</code> },
        { name: 'Meaning', kind: 'text', cell: (name) => queueOptionTable[name].meaning },
      ]}
      empty="None: every option has its default."
    />
  );
}
