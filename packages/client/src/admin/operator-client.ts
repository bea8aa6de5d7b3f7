/** `OperatorClient`, for web pages that look at a broker and must load fast. */

import { type LaneClientConfig, readClientConfig } from '../client-options.ts';
import { laneConventions } from '../conventions.ts';
import { KeyValue } from '../keys/kv.ts';
import { KvSender } from '../keys/kv-sender.ts';
import { logOf } from '../log.ts';
import { Transport } from '../transport/transport.ts';
import { Admin } from './admin.ts';

/**
 * The routes for operators, and keys with values: a third of a `LaneClient`, for pages that load no more than they need. Takes the
 * same options.
 *
 * @example
 * const page = new OperatorClient(url);
 * const { status } = await page.admin.health();
 * page.close();
 */
export class OperatorClient {
  /** The routes for operators. */
  readonly admin: Admin;
  /** Keys with values. */
  readonly kv: KeyValue;
  readonly #transport: Transport;

  /** @throws LaneError `bad_argument` when an option is out of its bounds. */
  constructor(config: LaneClientConfig) {
    const settings = readClientConfig(config);
    const log = logOf(settings, laneConventions.isOutspoken);
    this.#transport = new Transport(settings, log, laneConventions);
    this.admin = new Admin({ transport: this.#transport, log, conventions: laneConventions });
    this.kv = new KeyValue(this.#transport, new KvSender(this.#transport));
  }

  /**
   * Ends the requests under way. Later calls are refused with the code `closed`.
   *
   * @example
   * new OperatorClient(url).close();
   */
  close(): void {
    this.#transport.close();
  }
}
