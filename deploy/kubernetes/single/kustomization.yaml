# One broker. See docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [broker.yaml]
labels:
  - pairs: { app.kubernetes.io/name: lanemq }
    includeSelectors: true
# Any option of `lanemq serve`. A change restarts the brokers one at a time.
configMapGenerator:
  - name: lanemq
    literals:
      # A subdirectory, because the root of a volume belongs to root.
      - LANEMQ_DATA=/data/lanemq
      - LANEMQ_AUTH=tokens
      - LANEMQ_LOG_FORMAT=json
