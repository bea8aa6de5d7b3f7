apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lanemq-nats
  labels: { app.kubernetes.io/name: lanemq-nats }
spec:
  serviceName: lanemq-nats
  replicas: 3
  # A server passes its startup probe only once a majority is up.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: lanemq-nats }
  template:
    metadata:
      labels: { app.kubernetes.io/name: lanemq-nats }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # At SIGTERM, a server hands over the streams that it leads.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: lanemq-nats }
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: lanemq-nats }
      containers:
        - name: nats
          image: nats:2.15.4
          args:
            - --config
            - /etc/nats/nats.conf
            - --routes
            - nats://lanemq-nats-0.lanemq-nats:6222,nats://lanemq-nats-1.lanemq-nats:6222,nats://lanemq-nats-2.lanemq-nats:6222
          env:
            - name: SERVER_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # Go does not see the memory limit. Keep this at about 80% of it.
            - { name: GOMEMLIMIT, value: 1600MiB }
          ports:
            - { name: client, containerPort: 4222 }
            - { name: routes, containerPort: 6222 }
            - { name: monitor, containerPort: 8222 }
          # Passes once the streams have caught up, so a rolling update waits for that. Allows 30 minutes.
          startupProbe:
            httpGet: { path: /healthz, port: monitor }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          # These two do not depend on the other servers.
          livenessProbe:
            httpGet: { path: "/healthz?js-enabled-only=true", port: monitor }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: "/healthz?js-server-only=true", port: monitor }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { cpu: "2", memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/nats, readOnly: true }
      volumes:
        - name: config
          configMap: { name: lanemq-nats }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # More than max_file_store in nats.conf, which does not count the Raft logs.
          requests: { storage: 25Gi }
---
# The servers must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: lanemq-nats
  labels: { app.kubernetes.io/name: lanemq-nats }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: lanemq-nats }
  ports:
    - { name: client, port: 4222, targetPort: client }
    - { name: routes, port: 6222, targetPort: routes }
    - { name: monitor, port: 8222, targetPort: monitor }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lanemq-nats
  labels: { app.kubernetes.io/name: lanemq-nats }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: lanemq-nats }
