/** Signatures as Standard Webhooks defines them. */
import { Webhook } from 'standardwebhooks';

/** The value of `webhook-signature`. */
export type Signer = (id: string, time: Date, body: Buffer) => string;

const secretBytesMin = 24;

/** @param text one secret, or two during a rotation. @throws TypeError, which does not quote them. */
export function signerOf(text: string): Signer {
  const secrets = text.trim().split(/\s+/);
  if (secrets.length > 2) throw new TypeError('the secret file must hold one secret, or two during a rotation');
  const keys = secrets.map((secret) => {
    const base64 = secret.replace(/^whsec_/, '');
    const key = Buffer.from(base64, 'base64');
    if (key.length < secretBytesMin || key.toString('base64').replace(/=+$/, '') !== base64.replace(/=+$/, '')) {
      throw new TypeError(`a secret must be whsec_ followed by at least ${secretBytesMin} bytes in base64`);
    }
    return new Webhook(key, { format: 'raw' });
  });
  return (id, time, body) => keys.map((key) => key.sign(id, time, body)).join(' ');
}
