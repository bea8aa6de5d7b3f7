/** Renders the Kubernetes manifests and compose.yaml, and starts real processes from the result. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { repositoryRoot } from '../support/broker-process.ts';
import { type Container, Containers, image } from '../support/install/containers.ts';
import { without } from '../support/programs.ts';
import { bases, kustomize, ofKind, type Rendered } from './kustomize.ts';
import { type Pod, podsOf, portOf } from './pods.ts';
import { scrape } from './scrape.ts';

const skip = ['kustomize', 'yq', 'docker-compose', 'nats-server', 'promtool'].map(without).find(Boolean) ?? false;
const options = { cwd: join(repositoryRoot, 'deploy'), encoding: 'utf8' } as const;

/** For a claim in Gi. */
const claimedBytes = ({ spec }: Rendered): number =>
  Number.parseInt(spec.volumeClaimTemplates[0].spec.resources.requests.storage, 10) * 1024 ** 3;

function composeServices(): Container[] {
  const json = execFileSync('docker-compose', ['-f', 'cluster/compose.yaml', 'config', '--format', 'json'], options);
  return Object.entries<Rendered>(JSON.parse(json).services).map(([host, service]) => {
    assert.equal(service.entrypoint ?? null, null);
    // The NATS image contains only the server, which is its entrypoint.
    const command = service.image.startsWith('nats:') ? ['nats-server', ...service.command] : service.command;
    const mounts: Rendered[] = service.volumes?.filter(({ type }: Rendered) => type === 'bind') ?? [];
    const files = Object.fromEntries(mounts.map(({ source, target }) => [target, source]));
    return { host, command: command ?? undefined, env: service.environment, files };
  });
}

/** Pushes through every broker, which needs forwarding in a cluster, and reads the messages back. */
async function assertServes(containers: Containers, urls: readonly string[], token = ''): Promise<void> {
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
  for (const url of urls) {
    const body = JSON.stringify({ items: [{ queue: 'orders', transactionId: url, payload: 1 }] });
    const push = async () => (await fetch(`${url}/api/v1/push`, { method: 'POST', headers, body })).ok;
    await containers.until(push, `${url} stores a message`);
    assert.ok((await scrape(url)).has('lanemq_healthy'));
  }
  let ids: string[] = [];
  await containers.until(async () => {
    const page: Rendered = await (await fetch(`${urls[0]}/api/v1/messages?queue=orders`, { headers })).json();
    ids = page.messages.map(({ transactionId }: Rendered) => transactionId);
    return true;
  }, 'messages are listed');
  assert.deepEqual(ids.sort(), urls.toSorted());
}

/** Waits until every probe of every pod passes. */
async function assertProbesPass(containers: Containers, set: Rendered, pods: readonly Pod[]): Promise<void> {
  const [{ startupProbe, livenessProbe, readinessProbe }] = set.spec.template.spec.containers;
  for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
    for (const { main } of pods) {
      const url = `http://${containers.addressOf(main.host)}:${portOf(set, httpGet.port)}${httpGet.path}`;
      await containers.until(async () => (await fetch(url)).ok, `${url} passes`);
    }
  }
}

for (const [base, replicas] of Object.entries({ single: [1], cluster: [3, 3] })) {
  it(`kubernetes/${base} passes its probes and stores messages`, { skip }, async (t) => {
    const objects = kustomize(join(bases, base));
    const sets = ofKind(objects, 'StatefulSet');
    const podsBySet = sets.map((set) => podsOf(objects, set));
    assert.deepEqual(
      podsBySet.map(({ length }) => length),
      replicas,
    );
    const [brokers, nats = []] = podsBySet;
    const containers = new Containers(podsBySet.flat().map(({ main }) => main.host));
    t.after(() => containers.stop());
    const initialize = async ({ init }: Pod): Promise<void> => {
      for (const container of init) await containers.complete(container);
    };
    // Kubernetes starts everything at once.
    await Promise.all(
      podsBySet.flat().map(async (pod) => {
        await initialize(pod);
        containers.start(pod.main);
      }),
    );
    for (const [i, set] of sets.entries()) await assertProbesPass(containers, set, podsBySet[i]);

    const port = portOf(sets[0], ofKind(objects, 'Service')[0].spec.ports[0].targetPort);
    const urls = brokers.map(({ main }) => `http://${containers.addressOf(main.host)}:${port}`);
    const command = 'lanemq token create --data /data/lanemq --role admin --name me'.split(' ');
    await assertServes(containers, urls, (await containers.complete({ ...brokers[0].main, command })).trim());
    const refuses = async () => (await fetch(`${urls[0]}/api/v1/resources/queues`)).status === 401;
    await containers.until(refuses, 'a request without a token is refused');

    for (const { main } of nats) {
      const url = `http://${containers.addressOf(main.host)}:${portOf(sets[1], 'monitor')}/varz`;
      const { jetstream }: Rendered = await (await fetch(url)).json();
      assert.equal(jetstream.config.sync_always, true);
      assert.ok(jetstream.config.max_storage < claimedBytes(sets[1]));
      containers.kill(main.host);
    }
    // A restarted pod does not create the cluster again, which would fail now that NATS is gone.
    for (const pod of brokers) await initialize(pod);
  });
}

it('kubernetes/cluster scales from three brokers to six', { skip }, async (t) => {
  const objects = kustomize(join(bases, 'cluster'));
  const [set, natsSet] = ofKind(objects, 'StatefulSet');
  ofKind(objects, 'ConfigMap').find(({ data }) => data.LANEMQ_DATA).data.LANEMQ_SHARDS = '3';
  const brokers = podsOf(objects, { ...set, spec: { ...set.spec, replicas: 6 } });
  const nats = podsOf(objects, natsSet);
  const containers = new Containers([...brokers, ...nats].map(({ main }) => main.host));
  t.after(() => containers.stop());
  const start = async (pods: readonly Pod[]): Promise<void> => {
    const run = async ({ init, main }: Pod): Promise<void> => {
      for (const container of init) await containers.complete(container);
      containers.start(main);
    };
    await Promise.all(pods.map(run));
  };
  const urls = brokers.map(({ main }) => `http://${containers.addressOf(main.host)}:6632`);
  const exec = (line: string, env = {}) => {
    const { main } = brokers[0];
    return containers.complete({ ...main, command: line.split(' '), env: { ...main.env, ...env } });
  };
  await start([...nats, ...brokers.slice(0, 3)]);
  await assertProbesPass(containers, set, brokers.slice(0, 3));
  const token = (await exec('lanemq token create --data /data/lanemq --role admin --name me')).trim();
  const lanemq = (words: string) =>
    exec(`lanemq ${words}`, { LANEMQ_TOKEN: token, LANEMQ_URL: `http://${brokers[0].main.host}:6632` });
  await lanemq('configure orders spread=true');
  await assertServes(containers, urls.slice(0, 3), token);

  await start(brokers.slice(3));
  await assertProbesPass(containers, set, brokers);
  await lanemq('cluster rebalance');
  const rows = (await lanemq('cluster status'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const holders = rows.filter(({ shard }) => shard > 0).map(({ nodeId }) => nodeId);
  assert.deepEqual(
    holders.sort(),
    brokers.map((_, i) => `lanemq-${i}`),
  );
  await assertServes(containers, urls, token);
});

for (const base of readdirSync(bases)) {
  it(`kubernetes/${base} gives each StatefulSet its services and a disruption budget`, { skip }, () => {
    const objects = kustomize(join(bases, base));
    for (const set of ofKind(objects, 'StatefulSet')) {
      const selects = ({ spec }: Rendered): boolean =>
        isDeepStrictEqual(spec.selector.matchLabels ?? spec.selector, set.spec.template.metadata.labels);
      const services = ofKind(objects, 'Service').filter(selects);
      for (const { targetPort } of services.flatMap(({ spec }) => spec.ports)) assert.ok(portOf(set, targetPort));
      const headless = services.find(({ metadata }) => metadata.name === set.spec.serviceName);
      assert.equal(headless.spec.publishNotReadyAddresses, true);
      assert.equal(ofKind(objects, 'PodDisruptionBudget').filter(selects).length, 1);
    }
  });
}

it('only the first broker creates the cluster, after it has checked that NATS syncs', { skip }, async (t) => {
  const objects = kustomize(join(bases, 'cluster'));
  const [brokers, nats] = ofKind(objects, 'StatefulSet').map((set) => podsOf(objects, set));
  const containers = new Containers([...brokers, ...nats].map(({ main }) => main.host));
  t.after(() => containers.stop());
  const dryRun = ({ init: [container] }: Pod): Promise<string> =>
    containers.complete({ ...container, command: container.command?.map((word) => word.replace('exec', 'echo')) });
  const monitors = nats.map(({ main }) => `http://${containers.addressOf(main.host)}:8222`);
  assert.deepEqual(await Promise.all(brokers.map(dryRun)), [`lanemq cluster create --monitor ${monitors}\n`, '', '']);
});

it('the network policies admit clients to the brokers, and only brokers to NATS', { skip }, () => {
  const objects = kustomize(join(bases, 'cluster'));
  const sets = ofKind(objects, 'StatefulSet');
  const selected = ({ matchLabels }: Rendered): Rendered =>
    sets.find(({ spec }) => isDeepStrictEqual(spec.template.metadata.labels, matchLabels));
  const sourceOf = ({ podSelector, namespaceSelector }: Rendered): string => {
    if (namespaceSelector) return `namespaces with ${Object.keys(namespaceSelector.matchLabels)}`;
    return podSelector.matchLabels ? selected(podSelector).metadata.name : 'this namespace';
  };
  const rules = ofKind(objects, 'NetworkPolicy').flatMap(({ spec }) => {
    const target = selected(spec.podSelector);
    return spec.ingress.map(({ from, ports }: Rendered) => {
      const numbers = ports.map(({ port }: Rendered) => portOf(target, port));
      return `${from.map(sourceOf).join(', ')} -> ${target.metadata.name}:${numbers}`;
    });
  });
  assert.deepEqual(rules, [
    'this namespace, namespaces with lanemq-client -> lanemq:6632',
    'lanemq -> lanemq-nats:4222,8222',
    'lanemq-nats -> lanemq-nats:6222',
  ]);
});

it('compose.yaml forms a cluster, whose brokers are live but not ready without NATS', { skip }, async (t) => {
  const services = composeServices();
  const named = (prefix: string): Container[] => services.filter(({ host }) => host.startsWith(prefix));
  const containers = new Containers(services.map(({ host }) => host));
  t.after(() => containers.stop());
  const [create] = named('create');
  for (const nats of named('nats')) containers.start(nats);
  await containers.complete(create);
  for (const broker of named('broker')) containers.start(broker);
  const addresses = named('broker').map(({ host }) => containers.addressOf(host));
  // Every `docker compose up` runs it again.
  await containers.complete(create);
  await assertServes(
    containers,
    addresses.map((address) => `http://${address}:6632`),
  );

  for (const { host } of named('nats')) containers.kill(host);
  const probes = `http://${addresses[0]}:${image.env['LANEMQ_HEALTH_PORT']}`;
  await containers.until(async () => (await fetch(`${probes}/health`)).status === 503, 'readiness fails');
  assert.equal((await fetch(`${probes}/api/v1/raft/liveness`)).status, 200);
});
