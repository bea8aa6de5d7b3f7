/** The chart itself, drawn by uPlot. This file is loaded with the first chart. */
import type { SeriesPoint } from '@lanemq/protocol';
import UPlot from 'uplot';
import type { Line } from './chart.tsx';
import { shownColour } from './colour.ts';
import { fieldTime } from './time.tsx';
import { count } from './words.ts';

const height = 200;
const font = '12px "IBM Plex Mono", monospace';
/** Room for the names at the ends of the lines. */
const namesWidth = 88;
const nameHeight = 16;
/** Seconds between two times that are written below the chart. */
const timeSteps = [60, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200, 86_400];

/** The time of day, and below it the date if the ticks span several days. */
function tickText(time: number, all: readonly number[]): string {
  const dayOf = (seconds: number): string => fieldTime(seconds * 1000).slice(5, 10);
  const showsDay =
    all.some((other) => dayOf(other) !== dayOf(time)) && all.find((other) => dayOf(other) === dayOf(time)) === time;
  return `${fieldTime(time * 1000).slice(11, 16)}${showsDay ? `\n${dayOf(time)}` : ''}`;
}

export class Plot {
  readonly #plot: UPlot;
  readonly #lines: readonly Line[];
  readonly #watch: ResizeObserver;

  constructor(box: HTMLElement, lines: readonly Line[]) {
    this.#lines = lines;
    const colour = (name: string): string => shownColour(box, name);
    const axis = {
      stroke: colour('--quiet'),
      font,
      grid: { stroke: colour('--rule'), width: 1 },
      ticks: { show: false },
    };
    this.#plot = new UPlot(
      {
        width: box.clientWidth,
        height,
        padding: [8, namesWidth, 0, 0],
        legend: { show: false },
        cursor: { points: { size: 6 }, y: false, drag: { x: false, y: false } },
        scales: { y: { range: (_plot, _min, max) => [0, Math.max(max, 1) * 1.05] } },
        axes: [
          {
            ...axis,
            incrs: timeSteps,
            values: (_plot, times) => times.map((time) => tickText(time, times)),
          },
          {
            ...axis,
            size: 56,
            values: (_plot, values) => values.map((value) => (Number.isInteger(value) ? count(value) : '')),
          },
        ],
        series: [
          {},
          ...lines.map(({ name, colour: variable, dash }) => ({
            label: name,
            stroke: colour(variable),
            width: 1.5,
            dash: [...dash],
            points: { show: false },
          })),
        ],
        hooks: { draw: [(plot) => this.#drawNames(plot, colour('--ink'))] },
      },
      [[], ...lines.map(() => [])],
      box,
    );
    this.#watch = new ResizeObserver(() => this.#plot.setSize({ width: box.clientWidth, height }));
    this.#watch.observe(box);
  }

  show(points: readonly SeriesPoint[]): void {
    const times = points.map(({ at }) => Date.parse(at) / 1000);
    this.#plot.setData([times, ...this.#lines.map(({ figure }) => points.map((point) => point[figure]))]);
  }

  remove(): void {
    this.#watch.disconnect();
    this.#plot.destroy();
  }

  /** Writes the name of each line at its end; names that would cover each other move apart. */
  #drawNames(plot: UPlot, ink: string): void {
    const { ctx: context, bbox, data } = plot;
    const names = this.#lines
      .map(({ name }, index) => ({ name, value: data[index + 1].at(-1) ?? null }))
      .filter((line): line is { name: string; value: number } => line.value !== null)
      .map(({ name, value }) => ({ name, y: plot.valToPos(value, 'y', true) }))
      .sort((a, b) => a.y - b.y);
    const scale = devicePixelRatio;
    context.save();
    context.font = font.replace('12', String(12 * scale));
    context.fillStyle = ink;
    context.textAlign = 'left';
    context.textBaseline = 'middle';
    let lowest = Number.NEGATIVE_INFINITY;
    for (const { name, y } of names) {
      const at = Math.max(y, lowest + nameHeight * scale);
      context.fillText(name, bbox.left + bbox.width + 8 * scale, at);
      lowest = at;
    }
    context.restore();
  }
}
