/** Tasks that fail in a child process, each named after the type of its error. */
import * as api from '@opentelemetry/api';
import { App } from 'lanemq/tasks';

class CardDeclined extends Error {}

export const app = new App({ logger: null, tracing: api });
const options = { runIn: 'process', retries: 0 } as const;
export const tasks = [
  app.queue('failing').task({ name: 'CardDeclined', ...options }, () => Promise.reject(new CardDeclined())),
  app.queue('failing').task({ name: 'ChildProcessError', ...options }, () => process.exit(3)),
];
