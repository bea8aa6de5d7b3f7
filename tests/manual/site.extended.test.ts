/** Builds the manual's site in a copy of the repository, and uses it in a browser. Needs git and the npm registry. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { chromium } from 'playwright-core';
import { browserPath, withoutBrowser } from '../support/chromium.ts';
import { checkout, run } from '../support/sandbox.ts';

/** The browser's requests are served from the disk. */
const origin = 'http://manual.test';

describe('the site', { skip: withoutBrowser }, () => {
  let copy: string;
  const fileOf = ({ pathname }: URL) => join(copy, 'site/.vitepress/dist', pathname.replace(/\/$/, '/index.html'));

  before(async () => {
    copy = await mkdtemp(join(tmpdir(), 'lanemq-site-'));
    const paths = await run(checkout, ['git', 'ls-files', '--cached', '--others', '--exclude-standard']);
    for (const path of paths.split('\n').filter((each) => existsSync(join(checkout, each)))) {
      await cp(join(checkout, path), join(copy, path));
    }
    await cp(join(checkout, 'packages/client/dist'), join(copy, 'packages/client/dist'), { recursive: true });
    await run(join(copy, 'site'), ['npm', 'ci']);
    await run(join(copy, 'site'), ['npm', 'run', 'build']);
  });
  after(() => rm(copy, { recursive: true, force: true }));

  it('has a target for every link and anchor', () => {
    const pages = readdirSync(join(copy, 'site/.vitepress/dist'), { recursive: true, encoding: 'utf8' });
    const links = new Set<string>();
    for (const page of pages.filter((name) => name.endsWith('.html') && !name.startsWith('examples/'))) {
      const url = new URL(page, origin);
      for (const [, href] of readFileSync(fileOf(url), 'utf8').matchAll(/<a [^>]*?href="([^"]+)"/g)) {
        if (!/^\w+:/.test(href)) links.add(new URL(href, url).href);
      }
    }
    assert.ok(links.size > 500, `${links.size} links`);
    const exists = (url: URL) =>
      existsSync(fileOf(url)) &&
      (url.hash === '' || readFileSync(fileOf(url), 'utf8').includes(` id="${decodeURIComponent(url.hash.slice(1))}"`));
    assert.deepEqual(
      [...links].filter((link) => !exists(new URL(link))),
      [],
    );
  });

  it("has the SDK's declarations", () => {
    assert.match(readFileSync(fileOf(new URL('/docs/reference/sdk/consumers.html', origin)), 'utf8'), /RetryLater/);
  });

  it('serves the briefs of both SDKs as llms.txt', () => {
    const text = readFileSync(fileOf(new URL('/llms.txt', origin)), 'utf8');
    for (const name of ['tasks', 'python'])
      assert.ok(text.includes(readFileSync(join(checkout, 'packages', name, 'README.md'), 'utf8')));
  });

  it('leads from the start page to the tutorial, and finds a term, without any other server', async (t) => {
    const browser = await chromium.launch({ executablePath: browserPath(), args: ['--no-sandbox'] });
    t.after(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    const problems: string[] = [];
    page.on('pageerror', ({ message }) => problems.push(message));
    await page.route('**/*', (route) => {
      const url = new URL(route.request().url());
      if (url.origin === origin && existsSync(fileOf(url))) return route.fulfill({ path: fileOf(url) });
      problems.push(url.href);
      return route.abort();
    });
    await page.goto(origin, { waitUntil: 'networkidle' });
    await page.locator('.VPSidebar').getByRole('link', { name: 'Tutorial', exact: true }).click();
    await page.getByRole('heading', { name: 'Find the job' }).waitFor();
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill('visibility timeout');
    await page.locator('.VPLocalSearchBox a[href*="concepts"]').first().click();
    await page.getByRole('heading', { name: 'Glossary' }).waitFor();
    assert.deepEqual(problems, []);
  });
});
