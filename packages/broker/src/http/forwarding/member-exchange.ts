/** POST /internal/members: another member sends a heartbeat, or a call about ephemeral queues. */

import { callType, decodeCall, encodeCall } from '../../cluster/transport/peer/call-encoding.ts';
import type { EphemeralMember } from '../../routing/ephemeral-member.ts';
import type { ShardCall } from '../../routing/transport.ts';
import type { Call } from '../call.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';

/** A heartbeat has a row for each tenant, whatever `--max-body-bytes` is. */
export const memberBodyBytesMax = 64 * 1024 * 1024;

export class MemberExchange extends BodyExchange {
  protected readonly bodyName = 'bad call';
  protected readonly badBodyCode = 'bad_request';
  readonly #member: EphemeralMember;

  constructor(call: Call, member: EphemeralMember) {
    super(call);
    this.#member = member;
  }

  /** A heartbeat must not wait for the bodies of clients. */
  protected get budget(): null {
    return null;
  }

  protected override get keepsBody(): boolean {
    return false;
  }

  protected override bodyBytesMax(): number {
    return memberBodyBytesMax;
  }

  protected override isBinary(): boolean {
    return true;
  }

  protected received(body: Uint8Array): void {
    this.#member.serve(decodeCall(body) as ShardCall).then(
      (result) => this.answerBytes(200, callType, encodeCall({ result })),
      ({ message }: Error) => this.fail('internal', message),
    );
  }
}
