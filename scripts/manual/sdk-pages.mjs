/** The SDK reference, from the declaration files that the compiler writes. Their layout is regular, so they are read as text. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';

const dist = new URL('../../packages/client/dist/', import.meta.url);

/** Each page, and the directories of the SDK's source that it covers. The first page takes the files outside them. */
const pages = {
  client: ['Client and errors'],
  queues: ['Queues, producers and timers', 'queues', 'producer'],
  consumers: ['Handlers and messages', 'consumer'],
  transactions: ['Transactions', 'transactions'],
  keys: ['Key-value store and locks', 'keys'],
  streams: ['Streams', 'streams'],
  admin: ['Administration', 'admin'],
  'queue-v1': ['Actionbase queue/v1', 'queue-v1'],
  queen: ['Queen MQ compatibility', 'queen'],
};

/** @typedef {{ comment: string, code: string }} Declaration */

/** @type {(text: string) => Declaration[]} the declarations that start in the first column, with their doc comments */
function declarationsOf(text) {
  const pattern = /^(?:\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n)?([^\s/}\])>].*(?:\n[ }\])>].*)*)/gm;
  return [...text.matchAll(pattern)].map(([, comment = '', code]) => ({
    comment: comment.replace(/^ *\* ?/gm, '').trim(),
    code: code.replace(/^(export |declare )+/, ''),
  }));
}

/** @type {(comment: string) => string} */
function markdownOf(comment) {
  const withLinks = comment.replace(/\{@link ([^}]+)\}/g, '`$1`');
  const blocks = withLinks.split(/^(?=@\w)| (?=@throws )/m).map((block) => {
    const [, tag, text] = /^(?:@(\w+)\s*)?([\s\S]*)/.exec(block.trim());
    if (tag === 'example') return `Example:\n\n\`\`\`ts\n${text}\n\`\`\``;
    if (tag === 'param') return text.replace(/^(\S+)/, '`$1`:');
    return tag === undefined ? text : `**${tag[0].toUpperCase()}${tag.slice(1)}** ${text}`;
  });
  return blocks.filter((block) => block !== '').join('\n\n');
}

/** @type {(code: string) => string} */
const fenced = (code) => `\`\`\`ts\n${code.replace(/^( {4})+/gm, (indent) => indent.slice(indent.length / 2))}\n\`\`\``;

/** @type {(heading: string, code: string, ...comments: string[]) => string} */
const section = (heading, code, ...comments) =>
  [heading, fenced(code), ...comments.map(markdownOf)].join('\n\n').trim();

/** @returns {Map<string, Declaration>} by file and name, as in `keys/kv#KeyValue` */
function readDeclarations() {
  const files = readdirSync(dist, { recursive: true }).filter((path) => /^(?!commonjs).*\.d\.ts$/.test(path));
  return new Map(
    files.flatMap((path) =>
      declarationsOf(readFileSync(new URL(path, dist), 'utf8')).map((declaration) => {
        const name = /^(?:abstract )?(?:class|interface|type|function|const) (\w+)/.exec(declaration.code)?.[1];
        return [`${path.replace('.d.ts', '')}#${name}`, declaration];
      }),
    ),
  );
}

/** @returns {{ file: string, name: string }[]} the public exports that the SDK declares itself */
function readExports() {
  const text = readFileSync(new URL('mod.d.ts', dist), 'utf8').replace(/\/\*\* @internal .*\*\/\s*\w+,/g, '');
  const lists = text.matchAll(/\{([^}]*)\} from '\.\/(.*)\.ts'/g);
  return [...lists].flatMap(([, names, file]) => names.match(/\w+(?=\s*(,|$))/g).map((name) => ({ file, name })));
}

/** @type {() => string[]} writes the pages for the site or a package, and returns their paths. Git ignores them */
export function writeSdkPages() {
  const declarations = readDeclarations();
  const exports = readExports();

  /** @type {(code: string) => Declaration[]} its public members, and those of base classes that are not exported */
  function membersOf(code) {
    const [head, ...body] = code.split('\n');
    const own = declarationsOf(body.slice(0, -1).join('\n').replace(/^ {4}/gm, ''));
    const base = /.* extends (\w+)[^{]*\{$/.exec(head.replace(/<[^<>]*>/g, ''))?.[1];
    const hidden = base === undefined || exports.some(({ name }) => name === base) ? [] : [...declarations];
    const inherited = hidden.filter(([key]) => key.endsWith(`#${base}`)).flatMap(([, each]) => membersOf(each.code));
    const isPublic = (each) =>
      !/^(#private|private |protected )/.test(each.code) && !each.comment.includes('@internal');
    return [...own, ...inherited.filter((each) => !each.code.startsWith('constructor'))].filter(isPublic);
  }

  /** @type {(name: string, declaration: Declaration) => string} */
  function entry(name, { code, comment }) {
    if (!/^(abstract )?class /.test(code)) return section(`## ${name}`, code, comment);
    const members = new Map();
    for (const member of membersOf(code)) {
      const [, key] = /^(?:(?:static|readonly|get|set|abstract) )*(\[[\w.]+\]|\w+)/.exec(member.code);
      // The SDK creates most objects itself, and their constructors have no comment.
      if (key !== 'constructor' || member.comment !== '') members.set(key, [...(members.get(key) ?? []), member]);
    }
    const sections = [...members].map(([key, overloads]) =>
      section(
        `### \`${name}.${key}\``,
        overloads.map((each) => each.code).join('\n'),
        ...new Set(overloads.map((each) => each.comment).filter((comment) => comment !== '')),
      ),
    );
    return [section(`## ${name}`, code.split('\n')[0].replace(/ \{$/, ''), comment), ...sections].join('\n\n');
  }

  const entries = Object.fromEntries(Object.keys(pages).map((page) => [page, { classes: [], others: [] }]));
  for (const { file, name } of exports) {
    const declaration = declarations.get(`${file}#${name}`);
    if (declaration === undefined) throw new Error(`${file}.ts does not declare ${name}: export it from its own file`);
    const page = Object.keys(pages).find((key) => pages[key].includes(file.split('/')[0], 1)) ?? 'client';
    entries[page][/^(abstract )?class /.test(declaration.code) ? 'classes' : 'others'].push(entry(name, declaration));
  }
  const introduction =
    'Part of the [TypeScript SDK](../../../packages/client/README.md). Types of responses that are not listed here are ' +
    'described in the [HTTP reference](../http/README.md).';
  const root = new URL('../../', import.meta.url);
  mkdirSync(new URL('docs/reference/sdk', root), { recursive: true });
  return Object.entries(entries).map(([page, { classes, others }]) => {
    const path = `docs/reference/sdk/${page}.md`;
    writeFileSync(
      new URL(path, root),
      `${[`# SDK: ${pages[page][0]}`, introduction, ...classes, ...others].join('\n\n')}\n`,
    );
    return path;
  });
}
