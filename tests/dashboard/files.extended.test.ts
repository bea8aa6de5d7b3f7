/** The files of the dashboard: their sizes, how the broker serves them, and a broker without them. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';

/** Bytes over the wire without fonts, and with everything. */
const firstViewMax = 70_000;
const allMax = 230_000;

async function sizeOf(url: string): Promise<number> {
  const response = await fetch(url, { method: 'HEAD', headers: { 'accept-encoding': 'br' } });
  assert.equal(response.status, 200, url);
  return Number(response.headers.get('content-length'));
}

it('the first view loads in 70 KB without fonts, everything in 230 KB', async () => {
  const broker = await BrokerProcess.start();
  try {
    const page = await (await fetch(`${broker.url}/`)).text();
    const named = [...page.matchAll(/(?:src|href)="(assets\/[^"]+)"/g)].map((match) => `${broker.url}/${match[1]}`);
    const first = [`${broker.url}/`, ...named.filter((url) => !url.endsWith('.woff2'))];
    const firstBytes = (await Promise.all(first.map(sizeOf))).reduce((sum, bytes) => sum + bytes, 0);
    assert.ok(firstBytes <= firstViewMax, `the first view has ${firstBytes} bytes`);

    const all = new Set([`${broker.url}/`, ...named]);
    // Sets grow while they are walked.
    for (const url of all) {
      if (!/\.(js|css)$/.test(url)) continue;
      const text = await (await fetch(url)).text();
      for (const [name] of text.matchAll(/[\w-]+-[A-Z0-9]{8}\.(?:js|woff2)/g)) all.add(`${broker.url}/assets/${name}`);
    }
    const allBytes = (await Promise.all([...all].map(sizeOf))).reduce((sum, bytes) => sum + bytes, 0);
    assert.ok(
      [...all].some((url) => url.includes('plot')),
      'the chart is among the files',
    );
    assert.ok(allBytes <= allMax, `all files have ${allBytes} bytes`);
  } finally {
    await broker.dispose();
  }
});

it('pages run nothing from elsewhere, and files with hashed names are kept for good', async () => {
  const broker = await BrokerProcess.start();
  try {
    const page = await fetch(`${broker.url}/ui/`);
    const policy = page.headers.get('content-security-policy') ?? '';
    assert.match(policy, /^default-src 'none'; script-src 'self' 'sha256-[\w+/]+=';/);
    assert.doesNotMatch(policy, /unsafe|http|\*/);
    assert.equal(page.headers.get('cache-control'), 'no-cache');
    const script = /src="([^"]+)"/.exec(await page.text())?.[1];
    const answer = await fetch(`${broker.url}/ui/${script}`);
    assert.match(answer.headers.get('cache-control') ?? '', /immutable/);
    assert.equal((await fetch(`${broker.url}/ui`)).url, `${broker.url}/ui/`);
  } finally {
    await broker.dispose();
  }
});

it('with --dashboard off the API is all there is', async () => {
  const broker = await BrokerProcess.start({ args: ['--dashboard', 'off'] });
  try {
    assert.equal((await fetch(`${broker.url}/`)).status, 404);
    assert.equal((await fetch(`${broker.url}/ui/`)).status, 404);
    assert.equal((await fetch(`${broker.url}/health`)).status, 200);
  } finally {
    await broker.dispose();
  }
});
