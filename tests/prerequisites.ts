/** Programs that the extended suite needs. A single file skips its tests without them; the suite fails instead. */
import { withoutPostgres } from '../scripts/lib/postgres.ts';
import { withoutSeaweed } from '../scripts/lib/seaweed.ts';
import { withoutNats } from './cluster/nats-servers.ts';
import { pythonClient, pythonForGuides, schemathesis } from './conformance/python-client.ts';
import { without } from './deploy/programs.ts';
import { withoutBrowser } from './e2e/chromium.ts';
import { buildRelease, builtReleases } from './install/release-build.ts';

/** Builds the earlier releases before any server runs, which a compiler beside it would starve. */
export async function buildReleases(): Promise<void> {
  await Promise.all(builtReleases.map(buildRelease));
}

/** One line per missing program. Installs Python packages, before test files run in parallel and share them. */
export async function missingPrerequisites(): Promise<string[]> {
  const [python, fuzzer, guides] = await Promise.all([pythonClient(), schemathesis(), pythonForGuides()]);
  return [
    withoutNats,
    withoutSeaweed(),
    withoutPostgres(),
    'missing' in guides && `no Python packages for the guides: ${guides.missing}`,
    withoutBrowser && 'no chromium in PATH',
    'missing' in python && `no Python client: ${python.missing}`,
    'missing' in fuzzer && `no Schemathesis: ${fuzzer.missing}`,
    ...['curl', 'git', 'go', 'openssl', 'nginx', 'promtool', 'kustomize', 'yq', 'docker-compose', 'ip', 'nft'].map(
      without,
    ),
  ].filter((line) => typeof line === 'string');
}
