/** The base of the classes for operators. It sends their requests, and has no call of its own. */
import { refuseMistake } from '../arguments/mistakes.ts';
import type { ClientContext } from '../context.ts';
import type { LaneError } from '../errors.ts';
import { objectIn, queryOf } from '../transport/answers.ts';

/** Query parameters of a list route (docs/reference/http); undefined ones are not sent. */
export type ListParameters = Readonly<Record<string, string | number | boolean | undefined>>;

/** What calls for operators need of a client. */
export type AdminContext = Pick<ClientContext, 'transport' | 'log' | 'conventions'>;

/** Null for what has been deleted or forgotten, or is hidden from the token. */
export const unlessAbsent = (error: LaneError) => ([403, 404].includes(error.status) ? null : Promise.reject(error));

export class AdminRequests {
  protected readonly context: AdminContext;

  /** @internal */
  constructor(context: AdminContext) {
    this.context = context;
  }

  /** @internal */
  protected static contextOf(other: AdminRequests): AdminContext {
    return other.context;
  }

  /** @internal */
  protected get<Shape>(path: string, parameters: ListParameters = {}): Promise<Shape> {
    return this.send('GET', `${path}${queryOf(parameters)}`);
  }

  /** @internal */
  protected async send<Shape>(
    method: 'GET' | 'POST' | 'DELETE',
    path: string,
    body?: unknown,
    repeatable = true,
  ): Promise<Shape> {
    const answer = await this.context.transport.send({ method, path, body, repeatable });
    // Only the broker knows the parameters of each route. A read has changed nothing, so it can still be refused.
    if (method === 'GET') refuseMistake(this.context.log, answer.headers.get('lanemq-warning') ?? undefined);
    return objectIn<Shape>(answer);
  }
}
