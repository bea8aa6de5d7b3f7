# Probes need no rule, because a pod's own node can always reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: lanemq
  labels: { app.kubernetes.io/name: lanemq }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: lanemq }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: { lanemq-client: "true" }
      ports: [{ port: api }]
---
# NATS holds the messages and has no authentication, so only the brokers may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: lanemq-nats
  labels: { app.kubernetes.io/name: lanemq-nats }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: lanemq-nats }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: lanemq }
      ports: [{ port: client }, { port: monitor }]
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: lanemq-nats }
      ports: [{ port: routes }]
