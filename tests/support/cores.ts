/** Node's arguments for a broker that starts as many threads as on a machine with so many cores. */
export function withCores(cores: number): string[] {
  const source = `import { setEnvironmentData } from 'node:worker_threads'; setEnvironmentData('lanemq.cores', ${cores});`;
  return ['--import', `data:text/javascript,${encodeURIComponent(source)}`];
}
