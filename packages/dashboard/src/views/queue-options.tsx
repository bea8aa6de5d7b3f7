/** The options of a queue that somebody set, and a form for all of them. */

import type { QueueOptionChanges } from '@lanemq/client';
import {
  effectiveOptions,
  parseDuration,
  type QueueDetail,
  type QueueOptionName,
  type QueueOptionValue,
  queueOptionTable,
} from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { client } from '../live/client.ts';
import { Allowed } from '../live/rights.tsx';
import { Table } from '../parts/table.tsx';
import { lossesOf, type OptionChanges } from './option-losses.ts';

const names = Object.keys(queueOptionTable) as QueueOptionName[];

/** Responses omit some options while they have their default. */
function optionOf({ options }: QueueDetail, name: QueueOptionName): QueueOptionValue {
  return options[name] ?? queueOptionTable[name].default;
}

/** Null for an option that is not set. */
function setValueOf(detail: QueueDetail, name: QueueOptionName): QueueOptionValue | null {
  return detail.setOptions?.includes(name) === false ? null : optionOf(detail, name);
}

/** A number that is not set has an empty field, because the API lists some with a value that has no effect. */
function shownValueOf(detail: QueueDetail, name: QueueOptionName): QueueOptionValue | null {
  return ['integer', 'number'].includes(queueOptionTable[name].type)
    ? setValueOf(detail, name)
    : optionOf(detail, name);
}

/** Milliseconds in `1m,10m,1h` or `60000, 600000`. */
function durationsIn(name: string, text: string): number[] {
  if (text.trim() === '') return [];
  const list = text.split(',').map((each) => (/^\s*\d+\s*$/.test(each) ? Number(each) : parseDuration(each)));
  if (list.every((each) => each !== undefined)) return list;
  throw new Error(`${name} must be a list of durations, such as 1m,10m,1h`);
}

function fieldValue(fields: FormData, name: QueueOptionName): QueueOptionValue | null {
  const { type } = queueOptionTable[name];
  const text = String(fields.get(name) ?? '');
  if (type === 'boolean') return fields.has(name);
  if (type === 'list') return durationsIn(name, text);
  if (type === 'text') return text;
  return text === '' ? null : Number(text);
}

function changesIn(fields: FormData, detail: QueueDetail): OptionChanges {
  const changes: OptionChanges = {};
  for (const name of names) {
    const value = fieldValue(fields, name);
    if (String(value) !== String(shownValueOf(detail, name))) changes[name] = value;
  }
  return changes;
}

function edit(detail: QueueDetail): void {
  const { name: queue, options, setOptions = [] } = detail;
  const effective = new Map(effectiveOptions(options, setOptions).map(({ option, value }) => [option, value]));
  ask({
    title: `Options of ${queue}`,
    button: 'Save',
    body: (
      <div class="options">
        {names.map((name) => {
          const facts = queueOptionTable[name];
          const value = shownValueOf(detail, name);
          return (
            <div key={name}>
              <label for={`option-${name}`}>
                <code>{name}</code>
              </label>
              {facts.type === 'boolean' ? (
                <input type="checkbox" id={`option-${name}`} name={name} checked={value === true} />
              ) : 'choices' in facts ? (
                <select id={`option-${name}`} name={name} value={String(value)}>
                  {facts.choices.map((choice) => (
                    <option key={choice}>{choice}</option>
                  ))}
                </select>
              ) : facts.type === 'integer' || facts.type === 'number' ? (
                <input
                  type="number"
                  id={`option-${name}`}
                  name={name}
                  step={facts.type === 'number' ? 'any' : 1}
                  min={facts.min}
                  max={facts.max}
                  value={String(value ?? '')}
                  placeholder={value === null ? `${effective.get(name)} (default)` : ''}
                />
              ) : (
                <input
                  id={`option-${name}`}
                  name={name}
                  value={String(value)}
                  placeholder={facts.type === 'list' ? '1m,10m,1h' : ''}
                />
              )}
              <span class="quiet">{facts.meaning}</span>
            </div>
          );
        })}
      </div>
    ),
    preview: async (fields) => {
      const changes = changesIn(fields, detail);
      const changed = Object.keys(changes) as QueueOptionName[];
      if (changed.length === 0) return { lines: [], run: async () => true };
      const { lines, losesUnread } = await lossesOf(queue, changes);
      const configure = (values: OptionChanges) => client.value.queue(queue).configure(values as QueueOptionChanges);
      const save = async () => {
        // Somebody else may have changed the options since the form was opened.
        const current = await client.value.admin.getQueue(queue, { partitionsLimit: 1 });
        const before = Object.fromEntries(changed.map((name) => [name, setValueOf(current, name)]));
        const { warnings = [] } = await configure(changes);
        return { before, warnings };
      };
      return {
        lines,
        typed: losesUnread ? queue : undefined,
        run: () =>
          act(
            save,
            ({ warnings }) => ['Options saved.', ...warnings].join(' '),
            lines.length > 0 ? null : ({ before }) => configure(before),
          ),
      };
    },
  });
}

export function QueueOptions({ detail }: { readonly detail: QueueDetail }) {
  const { setOptions = [] } = detail;
  return (
    <Table
      title="Configured options"
      rows={names.filter((name) => setOptions.includes(name))}
      keyOf={(name) => name}
      beside={
        <Allowed right="read-write" on={detail.name}>
          <button type="button" onClick={() => edit(detail)}>
            Edit …
          </button>
        </Allowed>
      }
      columns={[
        { name: 'Option', cell: (name) => <code>{name}</code> },
        { name: 'Value', cell: (name) => <code>{String(optionOf(detail, name))}</code> },
        { name: 'Meaning', kind: 'text', cell: (name) => queueOptionTable[name].meaning },
      ]}
      empty="None: every option has its default."
    />
  );
}
