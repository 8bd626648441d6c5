# Three members, each with a disk of its own, on machines of their own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hexhub
  labels: {app.kubernetes.io/name: hexhub}
spec:
  serviceName: hexhub-peers
  replicas: 3
  # All at once: a fresh cluster forms only when all of CLUSTER_EXPECT are there.
  podManagementPolicy: Parallel
  # Without `partition`, Kubernetes can recreate a deleted pod from the previous revision.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels: {app.kubernetes.io/name: hexhub}
  template:
    metadata:
      labels: {app.kubernetes.io/name: hexhub}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "4000"
        prometheus.io/path: /metrics
        # Restarts the pods with each release, even if the image tag is unchanged.
        hexhub/chart-version: "0.13.0"
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 40
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: hexhub}
      containers:
        - name: hexhub
          image: hexhub:latest
          imagePullPolicy: IfNotPresent
          envFrom:
            - configMapRef: {name: hexhub}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: CLUSTER_ADVERTISE
              value: "$(NODE_NAME).hexhub-peers.$(POD_NAMESPACE).svc.cluster.local"
            - {name: DATA_DIR, value: /data}
            - {name: SECRET_KEY_BASE_FILE, value: /run/secrets/hexhub/secret_key_base}
          resources:
            limits: {memory: 1Gi}
            requests: {cpu: 250m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /run/secrets/hexhub, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          ports:
            - {name: http, containerPort: 4000}
            - {name: cluster, containerPort: 5000}
          # One readiness for reads and writes: a member without a leader answers writes 503.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/read, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            postStart:
              exec:
                command:
                  - sh
                  - -c
                  - |-
                    running=$(hexhub --version); [ "$running" = "hexhub 0.13.0" ] || printf '{"level":"warning","event":"the image and the chart have different versions; set image.tag","image":"%s","chart":"0.13.0"}\n' "${running#hexhub }" >>/proc/1/fd/2; true
            preStop:
              # Endpoints are taken away while this waits; then SIGTERM drains.
              exec: {command: ["sleep", "5"]}
      volumes:
        - name: secret
          secret: {secretName: hexhub, defaultMode: 0440}
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        # Where the default class is NFS, EFS or SMB, name one of block volumes: LMDB's tables can be
        # damaged on file systems of the network.
        # storageClassName: gp3
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
