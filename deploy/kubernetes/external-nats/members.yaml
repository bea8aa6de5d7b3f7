apiVersion: apps/v1
kind: StatefulSet
metadata: { name: lanemq }
spec:
  replicas: 3
  minReadySeconds: 10
  template:
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: lanemq }
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: lanemq }
      initContainers:
        # The first broker creates the shared log, unless it exists. A broker that has data never does, because an empty
        # log must not replace one that NATS has lost.
        - name: create-cluster
          image: lanemq
          command:
            - sh
            - -c
            - |
              case "$POD_NAME" in
                *-0) [ -d "$LANEMQ_DATA" ] || exec lanemq cluster create "$@" ;;
              esac
            - sh
          envFrom:
            - configMapRef: { name: lanemq }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          resources:
            requests: { cpu: 100m, memory: 512Mi }
            limits: { cpu: "1", memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
      containers:
        - name: lanemq
          env:
            - name: LANEMQ_NODE
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: LANEMQ_ADVERTISE
              value: http://$(LANEMQ_NODE).lanemq-peers:6632
            - name: LANEMQ_CLUSTER_TOKEN
              valueFrom:
                secretKeyRef: { name: lanemq-cluster, key: token }
          # Keeps serving until the Service has stopped sending new connections.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
