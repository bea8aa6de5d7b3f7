/**
 * Lanes moving: the busiest ones and those that stand still, from what really happens. The broker records a sample of it
 * only while somebody looks.
 */
import type { ActivityEvent, LaneRanking } from '@lanemq/protocol';
import { useEffect, useRef, useState } from 'preact/hooks';
import { laneLink } from '../frame/place.ts';
import { light } from '../frame/settings.ts';
import { useLive } from '../live/poller.ts';
import { Mark, type State } from '../parts/mark.tsx';
import { count, groupName } from '../parts/words.ts';
import { type Track, TrackModel } from './track-model.ts';
import { TrackPainter, trackHeight } from './track-painter.ts';

const narrow = matchMedia('(max-width: 600px)');
const calm = matchMedia('(prefers-reduced-motion: reduce)');
const dark = matchMedia('(prefers-color-scheme: dark)');
const tracksMax = 16;
const tracksNarrow = 12;
/** At most 30 pictures a second, and one in five seconds for those who want no motion. */
const frameMillis = 33;
const stillMillis = 5000;
/** Events come every two seconds and are shown that much later, so that they do not come in bursts. */
const delayMillis = 2500;

const legend: readonly (readonly [State, string])[] = [
  ['ready', 'Ready'],
  ['leased', 'Leased'],
  ['retrying', 'Retrying'],
  ['due', 'Delayed'],
  ['paused', 'Paused'],
  ['unattended', 'No worker'],
  ['dead', 'Dead letter'],
];

let lastSequence: number | undefined;

export function Tracks({ rankings }: { readonly rankings: readonly LaneRanking[] }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [model] = useState(() => new TrackModel(narrow.matches ? tracksNarrow : tracksMax));
  const [shown, show] = useState<readonly (Track | null)[]>([]);
  const due = useRef<{ readonly event: ActivityEvent; readonly at: number }[]>([]);
  const activity = useLive('activity', async ({ admin }) => {
    const answer = await admin.getActivity(lastSequence);
    lastSequence = answer.next;
    return answer;
  });
  const events = activity.value.value?.events;
  useEffect(() => {
    if (events === undefined || events.length === 0) return;
    const first = Date.parse(events[0].at);
    const now = performance.now();
    // The clocks of page and broker may differ, so only the distances between events count.
    const last = Date.parse(events[events.length - 1].at);
    for (const event of events) due.current.push({ event, at: now + delayMillis - (last - Date.parse(event.at)) });
    if (last - first > delayMillis) due.current = due.current.slice(-500);
  }, [events]);
  useEffect(() => {
    model.setStuck(rankings, performance.now());
    show([...model.tracks]);
  }, [rankings]);
  useEffect(() => {
    if (canvas.current === null) return;
    const painter = new TrackPainter(canvas.current);
    let before = performance.now();
    let frame = 0;
    const paint = (now: number): void => {
      frame = requestAnimationFrame(paint);
      const passed = now - before;
      if (passed < (calm.matches ? stillMillis : frameMillis)) return;
      before = now;
      let isChanged = false;
      while (due.current.length > 0 && due.current[0].at <= now) {
        const next = due.current.shift();
        if (next !== undefined && model.take(next.event, now)) isChanged = true;
      }
      model.step(Math.min(passed, stillMillis) / 1000);
      painter.paint(model.tracks);
      if (isChanged) show([...model.tracks]);
    };
    frame = requestAnimationFrame(paint);
    const recolour = (): void => painter.readColours();
    dark.addEventListener('change', recolour);
    const stop = light.subscribe(() => queueMicrotask(recolour));
    return () => {
      cancelAnimationFrame(frame);
      dark.removeEventListener('change', recolour);
      stop();
    };
  }, []);
  // Tracks fill from the top and are never vacated, so the used ones keep their rows on the canvas.
  const used = shown.filter((track) => track !== null);
  return (
    <section class="activity" aria-label="Lane activity">
      <header>
        <h2>Lane activity</h2>
        <ul aria-label="Legend">
          {legend.map(([state, name]) => (
            <li key={state} class="state">
              <Mark state={state} /> {name}
            </li>
          ))}
        </ul>
      </header>
      <p class="quiet">
        {used.length === 0
          ? 'No recent activity.'
          : 'Messages arrive from the right, wait at the bar for their consumer group, and leave when acked.'}
      </p>
      <div class="tracks" style={{ height: `${used.length * trackHeight}px` }}>
        <ul>
          {used.map((track, index) => (
            <li key={index}>
              <a href={laneLink(track.queue, track.partition, track.group)}>
                {track.partition} <span class="quiet">{groupName(track.group)}</span>
              </a>
            </li>
          ))}
        </ul>
        <canvas ref={canvas} />
        <ol aria-hidden="true">
          {used.map((track, index) => (
            <li key={index}>{track.behind !== null && track.behind > 0 ? `+${count(track.behind)}` : ''}</li>
          ))}
        </ol>
      </div>
    </section>
  );
}
