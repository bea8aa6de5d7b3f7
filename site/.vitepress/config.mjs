/** Builds the Markdown files of the repository into a site with search. The sidebar follows the links of each index page. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { slug } from 'github-slugger';
import { defineConfig } from 'vitepress';
import { writeSdkPages } from '../../scripts/manual/sdk-pages.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));
/** Files other than pages and images that the manual links to. */
const linkedFiles = new Set();
const briefs = ['packages/tasks/README.md', 'packages/python/README.md'];

/** @type {(page: string) => { text: string, link: string }} */
function entry(page) {
  const [, text] = /^# (.*)/m.exec(readFileSync(root + page, 'utf8'));
  return { text: text.replaceAll('`', ''), link: `/${page.replace(/(README)?\.md$/, '')}` };
}

/** @type {(index: string, directory?: string) => object} an index page, and the pages of the directory that it links to */
function section(index, directory = posix.dirname(index)) {
  const links = readFileSync(root + index, 'utf8').match(/(?<=\]\()[^)#:]+\.md/g);
  const pages = new Set(links.map((link) => posix.join(posix.dirname(index), link)));
  const items = [...pages].filter((page) => posix.dirname(page) === directory && page !== index).map(entry);
  return { ...entry(index), collapsed: true, items };
}

/** @type {(markdown: import('vitepress').MarkdownRenderer) => void} makes links and code behave as they do in the repository */
function asInRepository(markdown) {
  markdown.core.ruler.push('repository-links', ({ tokens, env }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      // Vue would evaluate {{ }}.
      if (token.type === 'code_inline') token.attrSet('v-pre', '');
      const href = token.type === 'link_open' ? token.attrGet('href') : '#';
      if (/^(#|\w+:)/.test(href)) continue;
      token.attrSet('href', href.replace('README.md', 'index.md'));
      if (/\.md(#|$)/.test(href)) continue;
      linkedFiles.add(posix.join(posix.dirname(env.relativePath), href));
      token.attrSet('download', '');
    }
  });
}

export default defineConfig({
  title: 'LaneMQ',
  description: 'A durable message broker in which every entity has its own ordered lane',
  srcDir: '..',
  srcExclude: ['site/**', '**/dist/**', '.*/**'],
  rewrites: (page) => page.replace(/README\.md$/, 'index.md'),
  ignoreDeadLinks: 'localhostLinks',
  markdown: { anchor: { slugify: (heading) => slug(heading) }, config: asInRepository },
  // The pages are outside this directory, where its packages cannot be found.
  vite: { resolve: { alias: { vue: `${root}site/node_modules/vue` } } },
  buildEnd({ outDir }) {
    for (const path of linkedFiles) cpSync(root + path, `${outDir}/${path}`);
    writeFileSync(`${outDir}/llms.txt`, briefs.map((page) => readFileSync(root + page, 'utf8')).join('\n'));
  },
  themeConfig: {
    search: { provider: 'local' },
    outline: [2, 3],
    sidebar: [
      {
        text: 'For users',
        items: [
          ...['docs/tutorial.md', 'docs/tutorial-python.md', 'docs/concepts.md', 'docs/comparison.md'].map(entry),
          ...['guides', 'operations', 'reference', 'reference/http'].map((name) => section(`docs/${name}/README.md`)),
          { ...entry('packages/client/README.md'), collapsed: true, items: writeSdkPages().map(entry) },
          ...[...briefs, 'docs/benchmarks.md', 'CHANGELOG.md'].map(entry),
        ],
      },
      {
        text: 'For contributors',
        items: [
          ...['CONTRIBUTING.md', 'docs/testing.md', 'docs/dependencies.md', 'benchmarks/README.md'].map(entry),
          section('ARCHITECTURE.md', 'docs/internals'),
        ],
      },
    ],
  },
});
