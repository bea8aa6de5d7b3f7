# Three brokers on NATS servers of your own. Needs the Secret lanemq-cluster: see docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../single]
patches:
  - path: members.yaml
configMapGenerator:
  - name: lanemq
    behavior: merge
    literals:
      - LANEMQ_CLUSTER=nats://nats:4222
