/** The package's entry point reads only `PGPASSFILE`, not the parameter `passfile`. */
declare module 'pgpass/lib/helper.js' {
  type Key = Readonly<Record<'host' | 'port' | 'database' | 'user', string | number | undefined>>;
  type Line = Key & { readonly password: string };

  const helper: {
    parseLine(text: string): Line | null;
    match(key: Key, line: Line): boolean;
  };
  export default helper;
}
