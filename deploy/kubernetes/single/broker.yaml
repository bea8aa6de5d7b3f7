apiVersion: apps/v1
kind: StatefulSet
metadata: { name: lanemq }
spec:
  serviceName: lanemq-peers
  replicas: 1
  # After a full outage, a member may need a peer's data before it becomes ready.
  podManagementPolicy: Parallel
  template:
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # The default policy would make the token signing key group-readable at every restart.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: lanemq
          image: lanemq
          envFrom:
            - configMapRef: { name: lanemq }
          ports:
            - { name: api, containerPort: 6632 }
            - { name: health, containerPort: 9632 }
          # Allows 30 minutes for log replay.
          startupProbe:
            httpGet: { path: /api/v1/raft/liveness, port: health }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          # A single broker whose disk stalls during a write may answer no probe, and is restarted after a minute.
          livenessProbe:
            httpGet: { path: /api/v1/raft/liveness, port: health }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Outlasts a failover, during which every member is unhealthy but holds requests.
          readinessProbe:
            httpGet: { path: /health, port: health }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 4
          # The broker derives its memory budget from the limit.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { cpu: "2", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
apiVersion: v1
kind: Service
metadata: { name: lanemq }
spec:
  ports:
    - { name: api, port: 6632, targetPort: api }
---
# Members of a cluster must reach each other before they are ready.
apiVersion: v1
kind: Service
metadata: { name: lanemq-peers }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - { name: api, port: 6632, targetPort: api }
---
# With one broker, a node drain is allowed and causes a short outage.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: lanemq }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: lanemq }
