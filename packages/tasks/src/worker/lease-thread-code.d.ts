/**
 * `lease-thread-program.ts` as one script, which scripts/bundle.mjs writes. It is text, because an application's bundler would not
 * copy a file that only a thread loads.
 */
export const leaseThreadCode: string;
