/** Prints an SVG chart of the throughput in the results of `npm run bench -- sdk --json FILE`. */
import { readFileSync } from 'node:fs';
import type { CaseFigures } from './support/report.ts';

const { cases } = JSON.parse(readFileSync(process.argv[2], 'utf8')) as { cases: CaseFigures[] };
const rows = cases
  .find(({ name }) => name === 'sdk')
  ?.table?.filter((row) => row['p50 ms'] === '' && String(row['system']).endsWith('MQ'));
if (rows === undefined) throw new Error(`${process.argv[2]} has no results of the case sdk`);

const barLeft = 190;
const pixelsPerUnit = 420 / Math.max(...rows.map((row) => Number(row['msg/s'])));
const shapes = ['<text x="12" y="24" font-weight="bold">Messages per second (more is better)</text>'];
let y = 30;
for (const { workload, system, 'msg/s': rate } of rows) {
  const isOurs = system === 'LaneMQ';
  const width = Math.ceil(Number(rate) * pixelsPerUnit);
  if (isOurs) {
    y += 12;
    shapes.push(`<text x="12" y="${y + 12}">${workload}</text>`);
  }
  shapes.push(
    `<rect x="${barLeft}" y="${y}" width="${width}" height="14" fill="${isOurs ? '#1f6feb' : '#9aa4af'}"/>`,
    `<text x="${barLeft + width + 6}" y="${y + 12}">${system} ${Number(rate).toLocaleString('en', { maximumSignificantDigits: 2 })}</text>`,
  );
  y += 17;
}
process.stdout.write(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 740 ${y + 12}" font-family="sans-serif" font-size="13">
<title>Throughput of LaneMQ, BullMQ and GroupMQ</title>
<rect width="100%" height="100%" fill="#fff"/>
${shapes.join('\n')}
</svg>
`);
