/** Imports an internal module of the compiled broker by its path below `src`. */
export async function brokerModule<Module>(path: string): Promise<Module> {
  return (await import(new URL(`../../../packages/broker/dist/src/${path}`, import.meta.url).href)) as Module;
}
