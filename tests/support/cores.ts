/** The environment of a broker that starts as many threads as on a machine with so many cores. */
export function withCores(cores: number): Record<string, string> {
  const source = `import { setEnvironmentData } from 'node:worker_threads'; setEnvironmentData("lanemq.cores", ${cores});`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(source)}` };
}
