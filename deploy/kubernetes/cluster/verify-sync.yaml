# Creates the shared log only if every NATS server syncs before it acknowledges.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: lanemq }
spec:
  template:
    spec:
      initContainers:
        - name: create-cluster
          args:
            - --monitor
            - http://lanemq-nats-0.lanemq-nats:8222,http://lanemq-nats-1.lanemq-nats:8222,http://lanemq-nats-2.lanemq-nats:8222
