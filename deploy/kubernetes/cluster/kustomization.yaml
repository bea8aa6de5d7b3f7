# Three brokers and three NATS servers. Needs the Secret lanemq-cluster: see docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../external-nats, nats.yaml, network-policies.yaml]
patches:
  - path: verify-sync.yaml
configMapGenerator:
  - name: lanemq
    behavior: merge
    literals:
      - LANEMQ_CLUSTER=nats://lanemq-nats-0.lanemq-nats:4222,nats://lanemq-nats-1.lanemq-nats:4222,nats://lanemq-nats-2.lanemq-nats:4222
  # A change restarts the NATS servers one at a time.
  - name: lanemq-nats
    files: [nats.conf]
