/** The repository's files as paths and texts. Tests of the rules build small trees of the same type. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Texts by path; paths are relative to the root of the repository and use `/`. */
export type Tree = ReadonlyMap<string, string>;

/** A violation of a rule. */
export interface Finding {
  readonly path: string;
  /** Line number from 1; 0 = the whole file. */
  readonly line: number;
  /** Says what is wrong, and what to do instead. */
  readonly message: string;
}

export type Rule = (tree: Tree) => Finding[];

/** Folders without files written by people, wherever they are. */
const skippedFolders: readonly string[] = ['node_modules', 'dist', 'dist-tests', '.git'];
/** Folders in which runs and builds leave data. */
const dataFolders: readonly string[] = ['data', 'lanemq-data', 'lanemq-demo-data', '.bench-data', 'docs/reference/sdk'];
const textFile = /\.(tsx?|go|mjs|js|py|css|html|json|md|svg|sh|conf|yml|yaml)$|^(LICENSE|\.gitignore|run)$/;

/** Files that documents link to, and that have no text. */
const picture = /\.png$/;

export function readTree(root: string): Tree {
  const tree = new Map<string, string>();
  const visit = (folder: string): void => {
    for (const entry of readdirSync(join(root, folder), { withFileTypes: true })) {
      const path = folder === '' ? entry.name : `${folder}/${entry.name}`;
      if (entry.isDirectory()) {
        if (!skippedFolders.includes(entry.name) && !dataFolders.includes(path)) visit(path);
      } else if (entry.isFile() && textFile.test(entry.name)) {
        tree.set(path, readFileSync(join(root, path), 'utf8'));
      } else if (entry.isFile() && picture.test(entry.name)) {
        tree.set(path, '');
      }
    }
  };
  visit('');
  return tree;
}

/** Line of a position in a text, from 1. */
export function lineAt(text: string, position: number): number {
  let line = 1;
  for (let at = text.indexOf('\n'); at >= 0 && at < position; at = text.indexOf('\n', at + 1)) line++;
  return line;
}

/** A finding as `path:line message`. */
export function findingText({ path, line, message }: Finding): string {
  return `${path}${line > 0 ? `:${line}` : ''}  ${message}`;
}

export function isSource(path: string): boolean {
  return /\.tsx?$/.test(path) && !path.endsWith('.d.ts');
}
