/** What `lanemq deliver` loads. */
export { Endpoint } from './endpoint.ts';
export { type DeliveryCounts, deliveryHandler } from './handler.ts';
export { signerOf } from './signer.ts';
