import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { closestName, limits } from '@lanemq/protocol';
import type { BrokerConfig } from '../../../src/platform/config/mod.ts';
import { optionsHelp, optionTable, parseConfig, secretVariables } from '../../../src/platform/config/mod.ts';

function accepted(args: readonly string[], environment: Readonly<Record<string, string>> = {}): BrokerConfig {
  const parsed = parseConfig(args, environment);
  assert.ok(parsed.ok, parsed.ok ? '' : parsed.errors.join('\n'));
  return parsed.config;
}

function refused(args: readonly string[], environment: Readonly<Record<string, string>> = {}): readonly string[] {
  const parsed = parseConfig(args, environment);
  assert.ok(!parsed.ok, 'it was accepted');
  return parsed.errors;
}

describe('a path in the variable of a secret', () => {
  for (const variable of secretVariables) {
    it(`is refused in ${variable}, and the error names the documented _FILE variable`, () => {
      const [error] = refused(['--compat', 'queen'], { [variable]: `${process.execPath}\n` });
      const [, named] = /names an existing file.* (LANEMQ_\w+_FILE) /.exec(error) ?? assert.fail(error);
      assert.ok(optionsHelp().includes(`${named} (the path)`));
      assert.ok(!error.includes(process.execPath));
    });
  }

  it('is refused when the file is missing', () => {
    const [error] = refused(['--auth', 'tokens'], { LANEMQ_JWT_SECRET: '/run/secrets/volume-that-is-not-mounted' });
    assert.match(error, /^LANEMQ_JWT_SECRET looks like a path/);
  });
});

describe('the configuration of a broker', () => {
  it('is the defaults of the table when nothing is given, and frozen', () => {
    const config = accepted([]);
    for (const [name, facts] of Object.entries(optionTable)) {
      assert.equal(config[name as keyof BrokerConfig], facts.default, name);
    }
    assert.equal(config.port, 6632);
    assert.equal(config.host, '127.0.0.1');
    assert.equal(config.maxBodyBytes, limits.bodyBytesMax);
    assert.ok(Object.isFrozen(config));
  });

  it('takes a flag before its variable, the variable before its alias, the alias before the default', () => {
    const alias = { QUEEN_MAX_BODY_BYTES: '2000' };
    const variable = { ...alias, LANEMQ_MAX_BODY_BYTES: '3000' };
    assert.equal(accepted([], alias).maxBodyBytes, 2000);
    assert.equal(accepted([], variable).maxBodyBytes, 3000);
    assert.equal(accepted(['--max-body-bytes', '4000'], variable).maxBodyBytes, 4000);
  });

  it('knows the variables of Queen brokers that the contract names', () => {
    const key = '0123456789abcdefABCDEF0123456789'.repeat(2);
    const config = accepted([], { DEFAULT_SUBSCRIPTION_MODE: 'all', QUEEN_ENCRYPTION_KEY: key });
    assert.equal(config.defaultSubscriptionMode, 'all');
    assert.deepEqual(config.encryptionKey, Uint8Array.from(Buffer.from(key, 'hex')));
  });

  it('takes an empty variable as not set', () => {
    assert.equal(accepted([], { LANEMQ_PORT: '' }).port, 6632);
  });

  it('reads both spellings of a flag', () => {
    assert.equal(accepted(['--port', '1']).port, 1);
    assert.equal(accepted(['--port=1']).port, 1);
    assert.equal(accepted(['--data=/a=b']).dataFolder, '/a=b');
  });

  it('reads bytes with binary units', () => {
    assert.equal(accepted(['--segment-bytes', '1MiB']).segmentBytes, 1024 ** 2);
    assert.equal(accepted(['--segment-bytes', '96 kib']).segmentBytes, 96 * 1024);
    assert.equal(accepted(['--tail-bytes', '2GiB']).tailBytes, 2 * 1024 ** 3);
  });

  it('reads shares', () => {
    assert.equal(accepted(['--disk-full-share', '0.9']).diskFullShare, 0.9);
    assert.equal(accepted(['--disk-free-share', '.5']).diskFreeShare, 0.5);
  });

  for (const [flag, text] of [
    ['--port', '65536'],
    ['--port', '-1'],
    ['--port', '1.5'],
    ['--port', 'http'],
    ['--port', '0x10'],
    ['--port', ''],
    ['--max-body-bytes', '1023'],
    ['--max-body-bytes', '97MiB'],
    ['--segment-bytes', '1e9'],
    ['--segment-bytes', '64XB'],
    ['--disk-full-share', '85'],
    ['--disk-full-share', '85%'],
    ['--default-subscription-mode', 'newest'],
    ['--log-level', 'loud'],
    ['--data', ''],
  ]) {
    it(`refuses ${flag} ${JSON.stringify(text)}, naming the option and the value`, () => {
      const [error, ...more] = refused([flag, text]);
      assert.deepEqual(more, []);
      assert.ok(error.startsWith(`${flag} is ${JSON.stringify(text)}, but must be `), error);
    });
  }

  it('names the bounds of what it refuses', () => {
    assert.match(refused(['--port', '70000'])[0], /from 0 to 65535$/);
    assert.match(refused(['--max-body-bytes', '1'])[0], /from 1 KiB to 96 MiB$/);
    assert.match(refused([], { LANEMQ_LOG_LEVEL: 'x' })[0], /^LANEMQ_LOG_LEVEL .* error or warn or info or debug$/);
  });

  it('reads what may be secret from a file or a variable, never from the command line, and never shows it', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-config-'));
    const file = (name: string, text: string): string => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    };
    try {
      const key = 'ab'.repeat(32);
      const secret = 'my secret of thirty-two characters';
      const files = {
        key: file('key', `${key}\n`),
        secret: file('secret', `${secret}\n`),
        wrong: file('wrong', secret),
      };
      for (const parsed of [
        parseConfig(['--encryption-key-file', files.key, '--jwt-secret-file', files.secret, '--auth=tokens'], {}),
        parseConfig([], {
          LANEMQ_ENCRYPTION_KEY_FILE: files.key,
          LANEMQ_JWT_SECRET_FILE: files.secret,
          JWT_ENABLED: 'true',
        }),
        parseConfig([], { LANEMQ_ENCRYPTION_KEY: key, LANEMQ_JWT_SECRET: secret, LANEMQ_AUTH: 'tokens' }),
      ]) {
        assert.ok(parsed.ok);
        assert.equal(parsed.config.auth, 'tokens');
        assert.equal(parsed.config.jwtSecret, secret);
        assert.deepEqual(parsed.config.encryptionKey, Uint8Array.from(Buffer.from(key, 'hex')));
        assert.deepEqual(parsed.warnings, []);
        assert.doesNotMatch(parsed.sources.join(), /abab|my secret/);
      }
      const given = 'secret'.repeat(5);
      for (const errors of [
        refused(['--encryption-key-file', given]),
        refused(['--encryption-key-file', files.wrong]),
        refused([], { LANEMQ_ENCRYPTION_KEY: given }),
        refused(['--encryption-key', given]),
      ]) {
        assert.equal(errors.length, 1);
        assert.doesNotMatch(errors[0], /secret/);
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it('refuses a disk budget without a bucket', () => {
    assert.deepEqual(refused(['--tier-local-bytes', '1GiB']), ['--tier-local-bytes needs --tier-url']);
  });

  it('refuses the encryption key on the command line, and does not show it', () => {
    for (const args of [['--encryption-key', 'ab'.repeat(32)], [`--encryption-key=${'ab'.repeat(32)}`]]) {
      assert.deepEqual(refused(args), [
        '--encryption-key is refused, because other users can see a command line: use --encryption-key-file or LANEMQ_ENCRYPTION_KEY',
      ]);
    }
  });

  it('does not start with authentication off by mistake', () => {
    const secret = 'x'.repeat(32);
    for (const environment of [
      { LANEMQ_JWT_SECRET: secret },
      { JWT_SECRET: secret, LANEMQ_COMPAT: 'queen' },
      { LANEMQ_JWT_JWKS_URL: 'https://login.example/keys' },
      { GREETING: 'hello\nJWT_ENABLED=true\nOTHER=' },
      { LANEMQ_JWT_AUDIENCE: 'lanemq' },
      { JWT_ENABLE: 'true' },
    ]) {
      assert.match(refused([], environment).join(), /enable it with --auth tokens, or confirm with --auth off/);
      for (const auth of ['off', 'tokens']) assert.equal(accepted(['--auth', auth], environment).auth, auth);
    }
    assert.equal(accepted([], { JWT_SECRET: secret, JWT_ENABLED: 'false' }).auth, 'off');
    assert.equal(accepted([], { JWT_ISSUER: 'app', JWT_EXPIRES_IN: '1h', LANEMQ_AUTH: '' }).auth, 'off');
  });

  it("takes an application's JWT keys for its own only with --compat queen", () => {
    const secret = 'x'.repeat(32);
    const keys = { JWT_SECRET: './short', JWT_PUBLIC_KEY: 'key', JWT_JWKS_URL: 'keys' };
    for (const args of [[], ['--auth', 'tokens']]) assert.deepEqual(accepted(args, keys), accepted(args, {}));
    assert.equal(accepted(['--compat', 'queen'], { JWT_SECRET: secret, JWT_ENABLED: 'true' }).jwtSecret, secret);
  });

  it('ignores no setting of Queen MQ silently with --compat queen', () => {
    const queen = ['--compat', 'queen'];
    const reportOnly = { JWT_ENABLED: 'true', JWT_REPORT_ONLY: 'true' };
    assert.match(refused(queen, reportOnly).join(), /JWT_REPORT_ONLY is not supported/);
    assert.equal(accepted([...queen, '--auth', 'off'], reportOnly).auth, 'off');
    assert.match(refused(queen, { QUEEN_RAFT_PEERS: '1=a:7400' }).join(), /form a cluster with --cluster/);
    const parsed = parseConfig(queen, { QUEEN_KAFKA_EMBEDDED: 'true', QUEEN_RAFT_DIR: 'd', QUEEN_BIND_ADDR: '::1' });
    assert.deepEqual(parsed.ok && parsed.warnings, ['these settings of Queen MQ have no effect: QUEEN_KAFKA_EMBEDDED']);
  });

  it('refuses a short secret, a value in quotes and a malformed URL', () => {
    const errors = (environment: Readonly<Record<string, string>>) => refused([], environment).join();
    assert.match(errors({ LANEMQ_JWT_SECRET: 'x'.repeat(31), JWT_ENABLED: 'true' }), /fewer than 32 characters/);
    assert.match(errors({ LANEMQ_DATA: '"/data"' }), /quotes in LANEMQ_DATA.*remove them/);
    assert.match(errors({ LANEMQ_JWT_JWKS_URL: 'file:///keys' }), /--jwt-jwks-url must be a URL/);
    assert.match(
      errors({ LANEMQ_TRACE_URL: 'https://traces.example.com/' }),
      /--trace-url must be an address with \{traceId\}/,
    );
  });

  it('refuses unknown flags and says which one was probably meant', () => {
    assert.deepEqual(refused(['--prot', '1']), ['unknown option --prot; did you mean --port?']);
    assert.deepEqual(refused(['--colour', '1']), ['unknown option --colour']);
    assert.deepEqual(refused(['-auth', 'tokens']), ['unknown option -auth; did you mean --auth?']);
  });

  it('refuses a flag without a value, a flag that is given twice, and stray arguments', () => {
    assert.deepEqual(refused(['--port']), ['--port needs a value']);
    assert.deepEqual(refused(['--data', '--auth=tokens']), ['--data needs a value']);
    assert.deepEqual(refused(['--port', '1', '--port', '2']), ['--port is given twice']);
    assert.deepEqual(refused(['6632']), ['unexpected argument "6632"']);
  });

  it('reports all mistakes at once', () => {
    assert.equal(refused(['--port', 'x', '--nope', '1', '--log-level', 'y'], { LANEMQ_TAIL_BYTES: '1' }).length, 4);
  });

  it('refuses a disk that would count as free again while it still counts as full', () => {
    assert.match(refused(['--disk-full-share', '0.7'])[0], /--disk-free-share \(0.8\) must not be above/);
  });

  it('listens in the open only when that is said, or when clients need certificates', () => {
    const tls = ['--tls-cert', 'a', '--tls-key', 'b'];
    for (const host of ['0.0.0.0', '::', '10.0.0.7', '127.0.0.1.test', 'broker']) {
      const [error, ...more] = refused(['--host', host]);
      assert.deepEqual(more, []);
      assert.match(error, /^--host .* --auth tokens, .* --open-access allowed$/);
      assert.equal(accepted(['--host', host, '--open-access', 'allowed']).host, host);
      assert.equal(accepted(['--host', host, ...tls, '--tls-client-ca', 'c']).host, host);
      const optional = ['--tls-client-ca', 'c', '--tls-client-certs', 'optional'];
      assert.equal(refused(['--host', host, ...tls, ...optional]).length, 1);
      assert.equal(refused(['--host', host, ...tls]).length, 1);
    }
    for (const host of ['127.0.0.1', '127.1.2.3', '::1', 'localhost'])
      assert.equal(accepted(['--host', host]).host, host);
  });

  it('refuses parts of a certificate', () => {
    for (const args of [
      ['--tls-cert', 'a'],
      ['--tls-key', 'b'],
      ['--tls-client-ca', 'c'],
    ]) {
      assert.match(refused(args)[0], /need|must be set together/);
    }
  });

  it('reads lists, and refuses what is no host name and no origin', () => {
    assert.deepEqual(accepted(['--allowed-hosts', 'a.test, b']).allowedHosts, ['a.test', 'b']);
    const origins = ['https://a.test', 'http://localhost:3000'];
    assert.deepEqual(accepted(['--allowed-origins', origins.join(',')]).allowedOrigins, origins);
    for (const text of ['a:80', 'http://a', 'a,,b', ''])
      assert.equal(refused(['--allowed-hosts', text]).length, 1, text);
    for (const text of ['a.test', 'https://a.test/', '*', 'null']) {
      assert.match(refused(['--allowed-origins', text])[0], /must be origins such as https:/);
    }
  });

  it('refuses a variable that has its prefix and is not known', () => {
    for (const [typo, meant] of [
      ['LANEMQ_AUHT', 'LANEMQ_AUTH'],
      ['lanemq_auth', 'LANEMQ_AUTH'],
      ['LANE_MQ_AUTH', 'LANEMQ_AUTH'],
      ['LANEMQ_AUTHENTICATION', 'LANEMQ_AUTH'],
      ['LANEMQ_PROT', 'LANEMQ_PORT'],
      ['LANEMQ_JWT_AUD', 'LANEMQ_JWT_AUDIENCE'],
      ['LANEMQ_JWT_ISS', 'LANEMQ_JWT_ISSUER'],
      ['LANEMQ_ENCRIPTION_KEYS', 'LANEMQ_ENCRYPTION_KEY'],
    ]) {
      assert.deepEqual(refused([], { [typo]: '1' }), [
        `the variable ${typo} is not an option: write ${meant}, or unset it`,
      ]);
      accepted([], { [typo]: '' });
    }
    for (const { variable } of Object.values(optionTable)) {
      for (const name of [`${variable}_X`, variable.replace('LANEMQ_', 'LANEMQ_MY_')])
        assert.match(refused([], { [name]: '1' }).join(), new RegExp(`${name} is not an option`));
    }
    for (const name of ['URL', 'TOKEN', 'TOKEN_FILE', 'PROFILE', 'CLIENT_CA', 'COMMAND', 'TEST_SEED'])
      accepted([], { [`LANEMQ_${name}`]: 'x' });
  });

  it("enforces Queen MQ's limit on log entries", () => {
    assert.equal(accepted([], { QUEEN_RAFT_ENTRY_MAX_BYTES: '4096' }).maxEntryBytes, 4096);
  });

  it('gives every option a flag and a variable of its own', () => {
    const names = Object.values(optionTable).flatMap((facts) => [
      facts.flag,
      facts.variable,
      ...('alias' in facts ? [facts.alias] : []),
    ]);
    assert.equal(new Set(names).size, names.length);
  });

  it('shows every option in the help', () => {
    const help = optionsHelp();
    for (const { flag, variable } of Object.values(optionTable)) {
      assert.ok(help.includes(`  ${flag} <`) && help.includes(variable), flag);
    }
  });
});

describe('the closest name', () => {
  it('is the one with the fewest edits, and none when all are far', () => {
    assert.equal(closestName('serv', ['inspect', 'serve']), 'serve');
    assert.equal(closestName('SERVE', ['serve']), 'serve');
    assert.equal(closestName('zebra', ['inspect', 'serve']), undefined);
    assert.equal(closestName('x', []), undefined);
  });
});
