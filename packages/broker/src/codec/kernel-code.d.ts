/** The compiled `packages/broker/kernel/kernel.ts`. scripts/build-kernel.mjs writes this module. */
export const kernelCode: Uint8Array;
