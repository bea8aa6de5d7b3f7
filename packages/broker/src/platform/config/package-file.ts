/** Locates a file by its path in the package. Compiled modules and the bundle are at different depths below `dist`. */
export function packageFile(path: string): URL {
  return new URL(path, import.meta.url.slice(0, import.meta.url.lastIndexOf('/dist/') + 1));
}
