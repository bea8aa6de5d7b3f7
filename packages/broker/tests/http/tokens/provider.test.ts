/** The set of keys of an identity provider, on a real server: keys that come and go, and a server that is away. */
import assert from 'node:assert/strict';
import { createPublicKey } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type CryptoKey, exportJWK, generateKeyPair, type JWK, SignJWT } from 'jose';
import { anonymous } from '../../../src/http/access/identity.ts';
import { type ProviderOptions, TokenIdentifier } from '../../../src/http/tokens/mod.ts';
import { checks, goodClaims, noProvider } from './provider-tokens.ts';

interface Signer {
  readonly jwk: JWK;
  readonly privateKey: CryptoKey;
}

async function signer(alg: string, kid: string | null): Promise<Signer> {
  const { publicKey, privateKey } = await generateKeyPair(alg);
  return { jwk: { ...(await exportJWK(publicKey)), alg, ...(kid === null ? {} : { kid }) }, privateKey };
}

function tokenOf({ jwk, privateKey }: Signer): Promise<string> {
  const header = { alg: String(jwk.alg), ...(jwk.kid === undefined ? {} : { kid: jwk.kid }) };
  return new SignJWT(goodClaims('read-only')).setProtectedHeader(header).sign(privateKey);
}

describe('a set of keys', () => {
  let folder: string;
  let provider: Server;
  let keySetUrl: string;
  /** null = the provider answers 500. */
  let published: readonly Signer[] | null = [];
  let asked = 0;
  const warnings: string[] = [];

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'lanemq-tokens-'));
    provider = createServer((_, response) => {
      asked++;
      response.writeHead(published === null ? 500 : 200, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ keys: (published ?? []).map(({ jwk }) => jwk) }));
    });
    await new Promise<void>((resolve) => provider.listen(0, '127.0.0.1', resolve));
    keySetUrl = `http://127.0.0.1:${(provider.address() as AddressInfo).port}/keys`;
  });
  after(async () => {
    provider.closeAllConnections();
    provider.close();
    await rm(folder, { recursive: true });
  });

  async function withIdentifier(
    run: (outcomeOf: (signer: Signer) => Promise<string>) => Promise<void>,
    more: Partial<ProviderOptions> = {},
  ): Promise<void> {
    const options = { ...noProvider, keySetUrl, ...more };
    const identifier = await TokenIdentifier.open(folder, options, checks, (text) => warnings.push(text));
    try {
      await run(async (each) => {
        const rawHeaders = ['authorization', `Bearer ${await tokenOf(each)}`];
        const identified = await identifier.identify({ rawHeaders } as unknown as IncomingMessage);
        return 'code' in identified ? `${identified.code}: ${identified.message}` : 'accepted';
      });
    } finally {
      await identifier.close();
    }
  }

  it('is asked again for a key that it does not know, but not for each such token', async () => {
    const [first, second, third] = await Promise.all([
      signer('RS256', 'a'),
      signer('EdDSA', 'b'),
      signer('RS256', 'c'),
    ]);
    published = [first];
    const seesNewKey = async (outcomeOf: (signer: Signer) => Promise<string>) => {
      assert.equal(await outcomeOf(first), 'accepted');
      published = [first, second];
      assert.equal(await outcomeOf(second), 'accepted');
    };
    await withIdentifier(seesNewKey, { lookAgainMs: 0 });
    await withIdentifier(async (outcomeOf) => {
      assert.equal(await outcomeOf(first), 'accepted');
      const before = asked;
      for (let i = 0; i < 20; i++) assert.equal(await outcomeOf(third), 'auth_required: Unknown key ID');
      assert.equal(asked, before);
    });
  });

  it('is not refetched for each request during an outage', async () => {
    const key = await signer('EdDSA', 'a');
    published = null;
    const before = asked;
    await withIdentifier(async (outcomeOf) => {
      for (let i = 0; i < 20; i++) assert.match(await outcomeOf(key), /^retry/);
    });
    assert.equal(asked, before + 1);
  });

  it('ends cached tokens and open requests when their key is withdrawn', async (context) => {
    const [old, unnamed, next] = await Promise.all(['old', null, 'next'].map((kid) => signer('EdDSA', kid)));
    published = [old, unnamed];
    const options = { ...noProvider, keySetUrl, lookAgainMs: 0 };
    const identifier = await TokenIdentifier.open(folder, options, checks, () => undefined);
    context.after(() => identifier.close());
    const tokens = await Promise.all([old, unnamed, next].map(tokenOf));
    const identify = (i: number) => identifier.identify({ rawHeaders: ['authorization', tokens[i]] });
    const open = await identify(0);
    assert.ok('roles' in open && 'roles' in (await identify(1)));
    assert.equal(identifier.endOf(open), null);
    assert.equal(identifier.endOf(anonymous), null, 'a request to a public path');
    published = [next];
    assert.ok('roles' in (await identify(2)));
    assert.equal(identifier.endOf(open)?.message, 'Unknown key ID');
    for (const i of [0, 1]) assert.ok('code' in (await identify(i)));
  });

  for (const alg of ['ES256', 'ES384', 'ES512', 'PS256'] as const) {
    it(`verifies ${alg}, as does a PEM key`, async () => {
      const key = await signer(alg, 'a');
      published = [key];
      const publicKey = String(
        createPublicKey({ key: { ...key.jwk }, format: 'jwk' }).export({ type: 'spki', format: 'pem' }),
      );
      for (const options of [{}, { keySetUrl: '', publicKey, algorithm: alg }]) {
        await withIdentifier(async (outcomeOf) => assert.equal(await outcomeOf(key), 'accepted'), options);
      }
    });
  }

  it('may have several keys without ids', async () => {
    const signers = await Promise.all([signer('RS256', null), signer('RS256', null)]);
    published = signers;
    await withIdentifier(async (outcomeOf) => {
      for (const each of signers) assert.equal(await outcomeOf(each), 'accepted');
      assert.equal(await outcomeOf(await signer('RS256', null)), 'auth_required: Invalid token signature');
    });
  });

  it('stays in use while its server is away; without any key nobody is told that his token is wrong', async () => {
    const known = await signer('RS256', 'a');
    published = [known];
    await withIdentifier(async (outcomeOf) => {
      assert.equal(await outcomeOf(known), 'accepted');
      published = null;
      assert.equal(await outcomeOf(known), 'accepted');
    });
    await withIdentifier(
      async (outcomeOf) => {
        assert.match(await outcomeOf(known), /^retry: the keys .* cannot be fetched/);
        published = [known];
        assert.equal(await outcomeOf(known), 'accepted');
      },
      { lookAgainMs: 0 },
    );
    assert.match(warnings.join('\n'), /the JWKS cannot be fetched/);
  });
});
