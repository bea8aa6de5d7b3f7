/** Requests about keys and locks. */
import { kvErrors } from '../exchange/error-format.ts';
import { ReasonedExchange } from '../exchange/reasoned-exchange.ts';

export abstract class KeyExchange extends ReasonedExchange {
  override errors = kvErrors;
}
