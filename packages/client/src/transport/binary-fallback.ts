/** Sends a request in its binary form, and again as JSON when a broker or proxy refuses that. */
import { afterLostAnswer, LaneError } from '../errors.ts';
import { foreignErrors } from './proxy-responses.ts';
import type { Answer, Call, Transport } from './transport.ts';

const refusalsOfForm: ReadonlySet<number> = new Set([400, 403, 415]);

/** A firewall that also hides `/health` looks like a lost route, whose `cause` has the status. */
function refusesForm({ status, cause }: LaneError): boolean {
  return refusalsOfForm.has(
    status === 0 && cause instanceof LaneError && foreignErrors.has(cause) ? cause.status : status,
  );
}

/** `onJsonOnly` is called when the binary form was refused and the same content was accepted as JSON. */
export async function sendInBestForm(
  transport: Transport,
  call: Call,
  binary: Pick<Call, 'bodyBytes' | 'headers' | 'accepts'> | null,
  json: () => string,
  onJsonOnly: () => void,
): Promise<Answer> {
  try {
    return await transport.send(Object.assign({}, call, binary ?? { bodyText: json() }));
  } catch (refusal) {
    if (binary === null || !(refusal instanceof LaneError) || !refusesForm(refusal)) throw refusal;
    if (refusal.results.length > 0 || refusal.code === 'scope_denied') throw refusal;
    const answer = await transport.send({ ...call, bodyText: json() }).catch((error: unknown) => {
      throw refusal.outcomeUnknown && error instanceof LaneError ? afterLostAnswer(error) : error;
    });
    onJsonOnly();
    return answer;
  }
}
