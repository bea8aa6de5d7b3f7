import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { type Environment, parseConfig } from '../../../src/platform/config/mod.ts';

describe('the environment', () => {
  const directory = mkdtempSync(join(tmpdir(), 'lanemq-env-'));
  after(() => rmSync(directory, { recursive: true }));

  function parsed(environment: Environment) {
    const result = parseConfig([], environment);
    assert.ok(result.ok, JSON.stringify(result));
    return result;
  }

  it('means the same with a BOM and CRLF', () => {
    assert.deepEqual(
      parsed({ '\ufeffLANEMQ_AUTH': 'tokens\r', LANEMQ_DATA: './data\r', LANEMQ_HOST: '\r' }),
      parsed({ LANEMQ_AUTH: 'tokens', LANEMQ_DATA: './data' }),
    );
    assert.equal(parsed({ '\ufeff# LANEMQ_OPEN_ACCESS': 'allowed' }).config.openAccess, 'refused');
    assert.equal(parsed({ LANEMQ_PORT: '1', '\ufeffLANEMQ_PORT': '2' }).config.port, 1);
  });

  it('keeps an existing data directory whose name ends in CR', () => {
    const path = join(directory, 'data\r');
    mkdirSync(path);
    const { config, warnings } = parsed({ LANEMQ_DATA: path });
    assert.equal(config.dataFolder, path);
    assert.match(warnings.join(), /carriage return/);
  });

  it('takes the data directory under its other names, unless the data may be elsewhere', (t) => {
    const start = process.cwd();
    t.after(() => process.chdir(start));
    const errorsOf = (environment: Environment): string => JSON.stringify(parseConfig([], environment));
    for (const name of ['LANEMQ_DATA_DIR', 'QUEEN_RAFT_DIR']) {
      process.chdir(mkdtempSync(join(directory, 'cwd-')));
      assert.equal(parsed({ [name]: '/volume' }).config.dataFolder, '/volume');
      assert.equal(parsed({ [name]: '/volume/', LANEMQ_DATA: '/volume' }).config.dataFolder, '/volume');
      assert.match(errorsOf({ [name]: '/volume', LANEMQ_DATA: '/data' }), /different data directories/);
      mkdirSync('lanemq-data');
      assert.match(errorsOf({ [name]: '/volume' }), /may hold the data/);
    }
  });

  it('ignores the variables of a Kubernetes Service', () => {
    const links = {
      LANEMQ_PORT: 'tcp://10.0.0.1:80',
      LANEMQ_PORT_80_TCP: 'tcp://10.0.0.1:80',
      LANEMQ_PORT_80_TCP_PORT: '80',
      LANEMQ_SERVICE_HOST: '10.0.0.1',
      LANEMQ_SERVICE_PORT_HTTP: '80',
      LANEMQ_0_PORT: 'tcp://10.0.0.2:80',
    };
    assert.deepEqual(parsed(links), parsed({}));
  });

  it('takes units, and switches in any spelling', () => {
    const pairs = {
      LANEMQ_LOG_LEVEL: ['DEBUG', 'debug'],
      LANEMQ_AUTH: ['ON', 'tokens'],
      LANEMQ_DASHBOARD: ['False', 'off'],
      LANEMQ_NEW_LOG: ['no', 'refused'],
      QUEEN_TENANCY_HEADER: ['On', 'true'],
      QUEEN_MAX_BODY_BYTES: ['2MB', '2000000'],
      JWT_CLOCK_SKEW: ['1m30s', '90'],
      PARTITION_CLEANUP_DAYS: ['1w', '7'],
    };
    for (const [name, [written, plain]] of Object.entries(pairs)) {
      assert.deepEqual(parsed({ [name]: written }).config, parsed({ [name]: plain }).config);
      assert.notDeepEqual(parsed({ [name]: written }).config, parsed({}).config, name);
    }
    assert.equal(parseConfig([], { JWT_CLOCK_SKEW: '1500ms' }).ok, false);
    assert.equal(parseConfig([], { LANEMQ_PORT: '1s' }).ok, false);
  });

  it('reads a secret from a UTF-16 file', () => {
    const path = join(directory, 'secret');
    writeFileSync(path, '\ufeffsecret\r\n', 'utf16le');
    assert.equal(parsed({ LANEMQ_JWT_SECRET_FILE: path, LANEMQ_AUTH: 'off' }).config.jwtSecret, 'secret');
  });
});
