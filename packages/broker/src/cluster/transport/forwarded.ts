/** The HTTP requests and responses that transports carry. */
import type { ShardTransport } from '../../routing/transport.ts';

export interface ForwardedRequest {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  /** Network address of the client; '' = the broker itself. */
  readonly client: string;
  /** The authenticated identity, within one broker; '' or `unknownClient` = the receiver authenticates the request. */
  readonly sender: string;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly body: Uint8Array;
  /** The receiver may take the body's memory. */
  readonly isOwnBody: boolean;
}

export interface ForwardedResponse {
  readonly status: number;
  readonly headers: string[];
  readonly body: readonly Uint8Array[];
  /** The receiver may free the body's memory. */
  readonly isOwnBody: boolean;
}

export type HttpTransport = ShardTransport<ForwardedRequest, ForwardedResponse>;
