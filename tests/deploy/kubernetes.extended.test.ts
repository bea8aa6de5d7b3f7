/** Applies the Kubernetes manifests to a real API server, in namespaces with the restricted Pod Security level. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { repositoryRoot } from '../support/broker-process.ts';
import { without } from '../support/programs.ts';
import { latestRelease } from '../support/release-build.ts';
import { ApiServer } from './api-server.ts';
import { bases, kustomize, ofKind, type Rendered } from './kustomize.ts';

const skip = without('kube-apiserver') || without('etcd') || without('kustomize') || without('yq');

/** Pod Security is enforced only on pods, which no controller creates here. */
function podOf({ metadata, spec }: Rendered, suffix: string): Rendered {
  const template = structuredClone(spec.template);
  const claims = spec.volumeClaimTemplates.map(({ metadata: { name } }: Rendered) => ({
    name,
    persistentVolumeClaim: { claimName: name },
  }));
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { ...template.metadata, name: `${metadata.name}-${suffix}` },
    spec: { ...template.spec, volumes: [...(template.spec.volumes ?? []), ...claims] },
  };
}

const containersOf = (spec: Rendered): Rendered[] => [...(spec.initContainers ?? []), ...spec.containers];

describe('a Kubernetes API server', { skip }, () => {
  const server = new ApiServer();
  const scratch = mkdtempSync(join(tmpdir(), 'lanemq-kubernetes-'));
  before(() => server.start());
  after(async () => {
    await server.stop();
    rmSync(scratch, { recursive: true });
  });

  /** Returns a function that applies objects in the new namespace. */
  async function createNamespace(name: string): Promise<(...objects: Rendered[]) => Promise<Rendered[]>> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await server.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } });
    await server.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }, name);
    return (...objects) => Promise.all(objects.map((object) => server.apply(object, name)));
  }

  /** Renders the manual's overlay, which sets the image and an option, on another base. */
  function overlayOf(base: string): Rendered[] {
    const manual = readFileSync(join(repositoryRoot, 'docs/operations/kubernetes.md'), 'utf8');
    const overlay = /^resources: \[.*?(?=^```)/ms.exec(manual)?.[0] ?? '';
    cpSync(bases, join(scratch, 'deploy/kubernetes'), { recursive: true });
    mkdirSync(join(scratch, 'production'), { recursive: true });
    writeFileSync(join(scratch, 'production/kustomization.yaml'), overlay.replace('/single', `/${base}`));
    return kustomize(join(scratch, 'production'));
  }

  for (const base of readdirSync(bases)) {
    it(`accepts ${base}, the same again without a change, and then a new image`, async () => {
      const apply = await createNamespace(base);
      const objects = kustomize(join(bases, base));
      const generations = async () => (await apply(...objects)).map(({ metadata }) => metadata.generation);
      assert.deepEqual(await generations(), await generations());
      // A GitOps controller would recreate a Job that deletes itself, and cannot change the image of one that stays.
      assert.deepEqual(ofKind(objects, 'Job'), []);
      const [brokers] = ofKind(await apply(...overlayOf(base)), 'StatefulSet');
      for (const { image } of containersOf(brokers.spec.template.spec)) assert.match(image, /^registry\.example\.com/);
    });

    it(`admits the pods of ${base}, and refuses each without its security context`, async () => {
      const apply = await createNamespace(`${base}-pods`);
      const sets = ofKind(kustomize(join(bases, base)), 'StatefulSet');
      assert.ok(sets.length > 0);
      for (const set of sets) {
        await apply(podOf(set, '0'));
        for (const i of containersOf(set.spec.template.spec).keys()) {
          const pod = podOf(set, 'unrestricted');
          delete containersOf(pod.spec)[i].securityContext;
          await assert.rejects(apply(pod), /403 .*violates PodSecurity/s);
        }
      }
    });
  }

  it('refuses an unknown field', async () => {
    const apply = await createNamespace('misspelt');
    const [set] = ofKind(kustomize(join(bases, 'single')), 'StatefulSet');
    set.spec.template.spec.containers[0].livelinessProbe = {};
    await assert.rejects(apply(set), /livelinessProbe/);
  });

  it('upgrades the cluster base of the latest release in place', async () => {
    const apply = await createNamespace('upgrade');
    const input = execFileSync('git', ['archive', `${latestRelease}:deploy/kubernetes`], { cwd: repositoryRoot });
    execFileSync('tar', ['-x'], { cwd: scratch, input });
    const [old] = ofKind(await apply(...kustomize(join(scratch, 'cluster'))), 'ConfigMap');
    const [current] = ofKind(await apply(...kustomize(join(bases, 'cluster'))), 'ConfigMap');
    assert.equal(current.data.LANEMQ_CLUSTER, old.data.LANEMQ_CLUSTER);
  });
});
