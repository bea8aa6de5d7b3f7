import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Tools } from '../../../src/cli/command.ts';
import { run } from '../../../src/cli/run.ts';
import { parseConfig } from '../../../src/platform/config/mod.ts';

const urls = [
  'nats://app:hunter2@n1:4222',
  'nats://hunter2@n1:4222',
  'app:hunter2@n1:4222',
  'tls://app:hunter2/, "@hunter2@n1:4222',
  'nats://app:hunter2@n0:4222,nats://app:hunter2@n1:4222',
];

for (const command of [['serve'], ['cluster', 'create']]) {
  it(`lanemq ${command.join(' ')} never prints the credentials of a NATS URL`, async () => {
    for (const url of urls) {
      for (const args of [['--cluster', url], [`--cluster=${url}`], [url], ['--clustr', url]]) {
        const lines: string[] = [];
        const print = (line: string) => lines.push(line);
        const terminal = { out: print, err: print, columns: null, ask: null, lines: null };
        assert.equal(await run([...command, ...args], {}, terminal, {} as Tools), 2);
        assert.doesNotMatch(lines.join('\n'), /hunter2/);
        if (args[0] === '--cluster') assert.match(lines[0], /\*\*\*@n1:4222.*--cluster-credentials/);
      }
    }
  });
}

it('masks credentials in the options that are logged at start-up', () => {
  const parsed = parseConfig(['--data', 'lanemq@1', '--trace-url', 'https://app:hunter2@t.example/{traceId}'], {});
  assert.ok(parsed.ok);
  assert.deepEqual(parsed.sources.toSorted(), [
    'dataFolder lanemq@1 from --data',
    'traceUrl https://***@t.example/{traceId} from --trace-url',
  ]);
});

it('refuses a JWKS URL with credentials, which fetch would reject and print', () => {
  assert.deepEqual(parseConfig(['--jwt-jwks-url', 'https://app:hunter2@idp.example/keys'], {}), {
    ok: false,
    errors: ['--jwt-jwks-url must not contain a user name or password'],
  });
});
