/** What `lanemq deliver` loads. */
export { checkBroker } from '../broker-check.ts';
export { Delivery } from './delivery.ts';
export { Endpoint } from './endpoint.ts';
export { signerOf } from './signer.ts';
