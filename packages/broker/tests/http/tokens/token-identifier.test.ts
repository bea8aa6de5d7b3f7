/** Tokens that mean harm: none is accepted, none is answered 500. */
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SignJWT } from 'jose';
import type { Identity } from '../../../src/http/mod.ts';
import { algorithmFault, createToken, type ProviderOptions, TokenIdentifier } from '../../../src/http/tokens/mod.ts';
import { checks, goodClaims, handmade, noProvider, secret, secretProvider, signed } from './provider-tokens.ts';

const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const pem = publicKey.export({ type: 'spki', format: 'pem' }) as string;

function request(...authorizations: string[]): IncomingMessage {
  return { rawHeaders: authorizations.flatMap((each) => ['Authorization', each]) } as unknown as IncomingMessage;
}

describe('a hostile token', () => {
  let folder: string;
  const opened: TokenIdentifier[] = [];

  async function open(provider: ProviderOptions | null): Promise<TokenIdentifier> {
    const identifier = await TokenIdentifier.open(folder, provider, checks, assert.fail);
    opened.push(identifier);
    return identifier;
  }

  async function reasonOf(identifier: TokenIdentifier, ...authorizations: string[]): Promise<string> {
    const identified = await identifier.identify(request(...authorizations));
    if (!('code' in identified)) return `accepted as ${identified.subject}`;
    assert.equal(identified.code, 'auth_required');
    return identified.message;
  }

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-tokens-'));
  });
  after(async () => {
    for (const identifier of opened) await identifier.close();
    await rm(folder, { recursive: true });
  });

  it('is refused when it chooses its algorithm', async () => {
    const claims = goodClaims('admin');
    const rsa = await open({ ...noProvider, publicKey: pem });
    const right = await new SignJWT(claims).setProtectedHeader({ alg: 'RS256' }).sign(privateKey);
    assert.equal(await reasonOf(rsa, `Bearer ${right}`), 'accepted as the admin');
    // The public key is known to everybody, and must not do as a secret.
    for (const key of [pem, pem.trim(), publicKey.export({ type: 'spki', format: 'der' })]) {
      const confused = handmade({ alg: 'HS256', typ: 'JWT' }, claims, key);
      assert.equal(await reasonOf(rsa, `Bearer ${confused}`), 'Unsupported token algorithm');
    }
    for (const identifier of [rsa, await open(secretProvider), await open(null)]) {
      for (const alg of ['none', 'None', 'NONE', '', 'HS1', 'ES256', 'PS256', '__proto__', 5, null, ['HS256']]) {
        for (const kid of [undefined, 'lanemq']) {
          const token = handmade({ alg, kid }, claims, secret);
          assert.doesNotMatch(await reasonOf(identifier, `Bearer ${token}`), /accepted/, `${alg} ${kid}`);
          assert.equal(await reasonOf(identifier, token.replace(/[^.]*$/, '')), 'Bad token header');
        }
      }
    }
  });

  it('gains nothing from a valid one that used the same connection', async () => {
    const [identifier, clientConnection] = [await open(secretProvider), {}];
    const tokens = [secret, 'another secret'].map((key) => handmade({ alg: 'HS256' }, goodClaims('admin'), key));
    const refused = [];
    for (const index of [0, 0, 0, 1, 0]) {
      refused.push('code' in (await identifier.identify({ ...request(tokens[index]), clientConnection })));
    }
    assert.deepEqual(refused, [false, false, false, true, false]);
  });

  it('is refused when it brings or names its own key', async () => {
    const claims = goodClaims('admin');
    const own = await open(secretProvider);
    const jwk = { kty: 'oct', k: Buffer.from('mine').toString('base64url') };
    for (const header of [
      { jwk },
      { jku: 'http://127.0.0.1:1/keys' },
      { x5u: 'http://127.0.0.1:1/keys' },
      { kid: '../../../dev/null' },
      { kid: "' or '1'='1" },
      { kid: 'x'.repeat(4000) },
      { kid: { toString: 'lanemq' } },
      { kid: 'lanemq' },
      { crit: ['exp'], exp: 1 },
      { b64: false, crit: ['b64'] },
    ]) {
      for (const key of ['mine', '', '\0'.repeat(32)]) {
        const reason = await reasonOf(own, `Bearer ${handmade({ alg: 'HS256', ...header }, claims, key)}`);
        assert.doesNotMatch(reason, /accepted/, JSON.stringify(header));
      }
    }
    // With the right secret, too: the header asks for something that is not understood.
    for (const header of [
      { crit: ['lanemq'], lanemq: 1 },
      { b64: false, crit: ['b64'] },
    ]) {
      const token = handmade({ alg: 'HS256', ...header }, claims, secret);
      assert.doesNotMatch(await reasonOf(own, token), /accepted/, JSON.stringify(header));
    }
  });

  it('is refused when it is not a token of this folder, although its key id says so', async () => {
    const elsewhere = await mkdtemp(join(tmpdir(), 'lanemq-tokens-'));
    const { token } = await createToken(elsewhere, { role: 'admin', tenant: null, days: 1, name: null });
    await rm(elsewhere, { recursive: true });
    assert.equal(await reasonOf(await open(secretProvider), token), 'Invalid token signature');
  });

  it('is refused when it is oversized, sent twice, or has claims of other types', async () => {
    const own = await open(secretProvider);
    const good = await signed(goodClaims('admin'));
    assert.equal(await reasonOf(own, good), 'accepted as the admin');
    assert.match(
      await reasonOf(own, `Bearer ${await signed({ ...goodClaims('admin'), x: 'x'.repeat(33_000) })}`),
      /longer/,
    );
    assert.match(await reasonOf(own, `Bearer ${good}`, `Bearer ${good}`), /several/);
    for (const claims of [{ sub: 5 }, { sub: 'ü'.repeat(128) }, { tenant: 5 }, { exp: 'tomorrow' }, { nbf: {} }]) {
      const token = handmade({ alg: 'HS256' }, { ...goodClaims('admin'), ...claims }, secret);
      assert.match(await reasonOf(own, token), /^Bad token|not yet/, JSON.stringify(claims));
    }
    for (const claims of [{ role: { admin: true } }, { role: 'Admin' }, { role: '__proto__' }, { role: [['admin']] }]) {
      const token = handmade({ alg: 'HS256' }, { ...goodClaims('admin'), ...claims }, secret);
      const identity = (await own.identify(request(token))) as Identity;
      assert.equal(identity.roles.size, 0, JSON.stringify(claims));
    }
  });

  it('is refused whatever one of its characters is changed to', async () => {
    const own = await open(secretProvider);
    const { token: made } = await createToken(folder, { role: 'admin', tenant: null, days: 1, name: null });
    for (const good of [await signed(goodClaims('admin')), made]) {
      const change = fc.tuple(fc.nat(good.length - 2), fc.string({ unit: 'binary', minLength: 0, maxLength: 3 }));
      await fc.assert(
        fc.property(change, async ([at, text]) => {
          const changed = good.slice(0, at) + text + good.slice(at + 1);
          fc.pre(changed !== good);
          assert.doesNotMatch(await reasonOf(own, `Bearer ${changed}`), /accepted/);
        }),
        { numRuns: 500 },
      );
    }
  });

  it('is refused when it is any text at all', async () => {
    const own = await open(secretProvider);
    const part = fc.oneof(
      fc.string(),
      fc.json().map((text) => Buffer.from(text).toString('base64url')),
    );
    const text = fc.array(part, { maxLength: 5 }).map((parts) => parts.join('.'));
    await fc.assert(
      fc.property(text, async (any) => assert.doesNotMatch(await reasonOf(own, any), /accepted/)),
      { numRuns: 1000 },
    );
    for (const long of [`${' '.repeat(8000)}x`, 'a.'.repeat(4000)]) {
      assert.doesNotMatch(await reasonOf(own, `Bearer ${long}`), /accepted/);
    }
  });
});

describe('the keys of a provider', () => {
  it('must fit the algorithm', () => {
    assert.equal(algorithmFault(secretProvider), null);
    assert.equal(algorithmFault({ ...noProvider, publicKey: pem, algorithm: 'RS512' }), null);
    assert.match(String(algorithmFault({ ...secretProvider, algorithm: 'RS256' })), /needs a public key/);
    assert.match(String(algorithmFault({ ...noProvider, publicKey: pem, algorithm: 'HS256' })), /needs a secret/);
    assert.match(String(algorithmFault({ ...noProvider, publicKey: pem, algorithm: 'EdDSA' })), /needs/);
    assert.match(String(algorithmFault({ ...noProvider, publicKey: 'no key' })), /cannot be used/);
  });
});
