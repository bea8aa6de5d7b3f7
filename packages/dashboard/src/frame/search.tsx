/** The search field: jobs, customers, tasks, queues, groups, lanes of any queue by their name, and messages by their id. */
import type { Found } from '@lanemq/protocol';
import { signal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { findJobs } from '../jobs/job-search.ts';
import { type Application, useApplication } from '../jobs/questions.ts';
import { broker } from '../live/broker.ts';
import { say } from './notices.tsx';
import { go, groupLink, laneLink, linkTo, messageLink, queueLink } from './place.ts';

const typingMillis = 150;
const found = signal<readonly Hit[] | null>(null);

/** A place that a search found. */
export interface Hit {
  readonly link: string;
  readonly kind: 'job' | 'customer' | 'task' | 'message' | 'lane' | 'queue' | 'group';
  readonly name: string;
  readonly within: string | null;
}

/** Lanes come first: a customer's name is what people search for. */
function hitsOf({ message, lanes, queues, groups }: Found): Hit[] {
  const hits: Hit[] = [];
  if (message !== null) {
    const { queue, partition, offset } = message;
    hits.push({
      link: messageLink(queue, partition, offset),
      kind: 'message',
      name: `${partition} ${offset}`,
      within: queue,
    });
  }
  for (const { queue, partition } of lanes) {
    hits.push({ link: laneLink(queue, partition), kind: 'lane', name: partition, within: queue });
  }
  for (const queue of queues) hits.push({ link: queueLink(queue), kind: 'queue', name: queue, within: null });
  for (const { group, queue } of groups) {
    hits.push({ link: groupLink(group, queue), kind: 'group', name: group, within: queue });
  }
  return hits;
}

export async function search(application: Application | undefined, text: string): Promise<Hit[]> {
  const jobs = await findJobs(application, text);
  return jobs[0]?.kind === 'job' ? jobs : [...jobs, ...hitsOf(await broker.value.admin.find(text))];
}

export function Search() {
  const application = useApplication().value;
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  const close = (): void => {
    found.value = null;
  };
  const look = async (text: string): Promise<void> => {
    const answer = await search(application.value, text).catch((error: Error) => {
      say(`The search failed: ${error.message}`);
      return null;
    });
    // An older answer may come after a newer one.
    if (field.current?.value.trim() === text) found.value = answer;
  };
  const type = (): void => {
    clearTimeout(timer.current);
    const text = field.current?.value.trim() ?? '';
    if (text === '') close();
    else timer.current = setTimeout(() => void look(text), typingMillis);
  };
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    clearTimeout(timer.current);
    const text = field.current?.value.trim() ?? '';
    if (text === '') return;
    await look(text);
    const hits = found.value ?? [];
    leave();
    go(hits.length === 1 ? hits[0].link : linkTo(['find'], { text }));
  };
  const leave = (): void => {
    close();
    if (field.current !== null) {
      field.current.value = '';
      field.current.blur();
    }
  };
  const onKey = (event: KeyboardEvent): void => {
    if (event.key === 'Escape') {
      leave();
      event.preventDefault();
    }
    const links = [...document.querySelectorAll<HTMLElement>('.hits a')];
    const step = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0;
    if (step === 0 || links.length === 0) return;
    event.preventDefault();
    const at = links.indexOf(document.activeElement as HTMLElement) + step;
    if (at < 0) field.current?.focus();
    else links[Math.min(at, links.length - 1)].focus();
  };
  const hits = found.value;
  return (
    <search onKeyDown={onKey}>
      <form onSubmit={(event) => void submit(event)}>
        <label for="search" class="unseen">
          Search
        </label>
        <input
          id="search"
          ref={field}
          type="search"
          autocomplete="off"
          spellcheck={false}
          enterkeyhint="search"
          placeholder={
            application.value?.queues.length ? 'Job ID, customer, task or queue' : 'Lane, queue, group or message id'
          }
          onInput={type}
        />
      </form>
      {hits !== null && (
        <div class="hits">
          {hits.length === 0 && (
            <p class="quiet">
              No matches. Customers and lanes match by full name only. Press Enter to search for a transactionId.
            </p>
          )}
          <ul>
            {hits.map(({ link, kind, name, within }) => (
              <li key={link}>
                <a href={link} onClick={leave}>
                  <code>{name}</code> <span class="quiet">{within === null ? kind : `${kind} in ${within}`}</span>
                </a>
              </li>
            ))}
          </ul>
        </div>
      )}
    </search>
  );
}
