/** Authenticated encryption of payloads at rest: `decrypt` throws when the bytes or the key have changed. */
export interface PayloadCipher {
  encrypt(bytes: Uint8Array, start: number, end: number): Uint8Array;
  decrypt(bytes: Uint8Array, start: number, end: number): Uint8Array;
}
