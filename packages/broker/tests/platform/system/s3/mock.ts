/** The S3 server of scripts/lib, loaded from where it was compiled. */
import type * as mock from '../../../../../../scripts/lib/s3-mock.ts';

const compiled = new URL('../../../../../../../dist/scripts/lib/s3-mock.js', import.meta.url);

export type S3Mock = mock.S3Mock;
export type S3Fault = mock.S3Fault;
export const { S3Mock } = (await import(compiled.href)) as typeof mock;
