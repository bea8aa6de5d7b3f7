import { Worker, type WorkerOptions } from 'node:worker_threads';

/**
 * Runs a module in a worker thread. Threads inherit the flags of the process, and under `--input-type` Node refuses a file as
 * their entry point, so the entry point is a string that imports the file.
 */
export function startThread(module: URL, options: WorkerOptions = {}): Worker {
  const source = `import ${JSON.stringify(module.href)};`;
  return new Worker(new URL(`data:text/javascript,${encodeURIComponent(source)}`), options);
}
