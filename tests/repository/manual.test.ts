/** A reader who starts at the README finds each feature under its usual name, and the true defaults. */
import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { readTree } from '../support/tidy/tree.ts';

const tree = readTree(fileURLToPath(new URL('../../../', import.meta.url)));

function linksOf(page: string, text = tree.get(page) ?? ''): { label: string; target: string }[] {
  return [...text.matchAll(/\[([^\]]+)\]\(([^):#]+\.md)[^)]*\)/g)].map(([, label, file]) => ({
    label: label.replace(/\s+/g, ' ').toLowerCase(),
    target: posix.join(posix.dirname(page), file),
  }));
}

const usualNames = [
  'high availability',
  'retry backoff',
  'rate limiting a consumer',
  'exactly-once processing',
  'mTLS',
  'testing your application',
  'upgrading',
  'visibility timeout',
  'nack',
  'backpressure',
  'outbox',
  'readiness',
  'dead-letter queue',
  'graceful shutdown',
];

describe('within two links of the README', () => {
  const links = linksOf('README.md').flatMap((link) => [link, ...linksOf(link.target)]);

  for (const name of usualNames) {
    it(`a link named "${name}" leads to a page with that heading`, () => {
      const heading = new RegExp(`^#+ .*${name}`, 'im');
      assert.ok(
        links.some(({ label, target }) => label.includes(name.toLowerCase()) && heading.test(tree.get(target) ?? '')),
      );
    });
  }

  it('every page of the manual is linked', () => {
    const reached = new Set(links.map(({ target }) => target));
    const missing = [...tree.keys()].filter((path) => /^docs\/.*\.md$/.test(path) && !reached.has(path));
    assert.deepEqual(missing, [], 'link these pages from the README.md of their directory');
  });
});

describe('the length of the manual', () => {
  /** The words that were written by hand, so neither generated pages nor the tables of routes. */
  function wordsOf(page: string): number {
    const text = tree.get(page) ?? assert.fail(`there is no ${page}`);
    if (/<!--.*generated/i.test(text.slice(0, 300))) return 0;
    return text.replace(/<!-- routes: \w+ -->\n(\|.*\n)+/g, '').match(/\S+/g)?.length ?? 0;
  }

  function assertAtMost(limit: number, pages: Iterable<string>): void {
    const words = [...new Set(pages)].reduce((sum, page) => sum + wordsOf(page), 0);
    assert.ok(words <= limit, `these pages have ${words} words, and may have ${limit}: delete what no user acts on`);
  }

  /** The README, a guide, and the pages that the guide tells its reader to read in these passages. */
  function readingPath(guide: string, ...passages: RegExp[]): string[] {
    const text = tree.get(guide) ?? '';
    const links = passages.flatMap((passage) =>
      linksOf(guide, passage.exec(text)?.[0] ?? assert.fail(`${guide} has no passage that matches ${passage}`)),
    );
    return ['README.md', guide, ...links.map(({ target }) => target)];
  }

  it('the pages for users have at most 60,000 words', () => {
    const forUsers = /^docs\/(?!internals\/|testing\.md|dependencies\.md).*\.md$/;
    const pages = [...tree.keys()].filter((path) => forUsers.test(path));
    assertAtMost(60_000, pages);
  });

  it('a task worker in production takes at most 6,000 words, with either tutorial', () => {
    const path = readingPath('docs/guides/work-queue.md', /^To get a worker into production.*\n(.+\n)*/m);
    for (const skipped of ['docs/tutorial.md', 'docs/tutorial-python.md']) {
      const pages = path.filter((page) => page !== skipped);
      assertAtMost(6000, pages);
    }
  });

  it('an event-sourced service on a cluster takes at most 12,000 words', () => {
    const passages = [/^Read the \[concepts.*\n(.+\n)*/m, /^## On a cluster\n\n(.+\n)+/m];
    assertAtMost(12_000, readingPath('docs/guides/event-sourcing.md', ...passages));
  });
});

describe('the options page', () => {
  const page = tree.get('docs/reference/options.md') ?? '';
  const cellsOf = (name: string) => new RegExp(`^\\| \`${name}\` \\| (.*) \\|$`, 'm').exec(page)?.[1].split(' | ');

  it('gives the defaults that are in effect, not the nominal ones of the Queen MQ API', () => {
    const defaults = ['ttl', 'retryLimit', 'leaseTime'].map((name) => cellsOf(name)?.[1]);
    assert.deepEqual(defaults, ['`0`', '`20`', '`60`']);
  });

  it('explains every limit that a message of the broker cites by name', () => {
    const cited = [...tree]
      .filter(([path]) => path.startsWith('packages/broker/src/'))
      .flatMap(([, text]) => [...text.matchAll(/\b(?:the limit|limited by) ([a-z]\w+Max)\b/g)].map(([, name]) => name));
    assert.notEqual(cited.length, 0);
    const missing = cited.filter((name) => cellsOf(name) === undefined);
    assert.deepEqual(missing, [], 'add these to explainedLimits in scripts/generate-docs.mjs');
  });
});
