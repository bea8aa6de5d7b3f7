/** The S3 server and the proxy of scripts/lib, loaded from where they were compiled. */
import type * as proxy from '../../../../../../scripts/lib/proxy-mock.ts';
import type * as mock from '../../../../../../scripts/lib/s3-mock.ts';

const compiled = new URL('../../../../../../../dist/scripts/lib/s3-mock.js', import.meta.url);

export type S3Mock = mock.S3Mock;
export type S3Fault = mock.S3Fault;
export const { S3Mock } = (await import(compiled.href)) as typeof mock;
export const { ProxyMock } = (await import(new URL('proxy-mock.js', compiled).href)) as typeof proxy;
