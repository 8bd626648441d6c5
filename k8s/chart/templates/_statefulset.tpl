{{/* The voters or the read replicas. `.pods` holds the values in which they differ. */}}
{{- define "hexhub.statefulSet" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .pods.name }}
  labels: {app.kubernetes.io/name: {{ .pods.name }}}
spec:
  serviceName: {{ .pods.name }}-peers
  replicas: {{ .pods.replicas }}
  # All at once: a fresh cluster forms only when all of CLUSTER_EXPECT are there.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .pods.name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ .pods.name }}}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "4000"
        prometheus.io/path: /metrics
        checksum/settings: {{ include "hexhub.settingsChecksum" . | quote }}
        checksum/secrets: {{ include "hexhub.secretsChecksum" . | quote }}
{{- range $name, $value := .Values.podAnnotations }}
        {{ $name | quote }}: {{ include "hexhub.text" $value | quote }}
{{- end }}
    spec:
{{- with include "hexhub.serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
{{- end }}
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
{{- if eq .pods.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: {{ .pods.name }}}
{{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: {{ .pods.name }}}
{{- end }}
{{- with .pods.nodeSelector }}
      nodeSelector: {{ toJson . }}
{{- end }}
{{- with .pods.tolerations }}
      tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
      imagePullSecrets:
{{- range . }}
        - {name: {{ . }}}
{{- end }}
{{- end }}
      containers:
        - name: hexhub
          image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          ports:
            - {name: http, containerPort: 4000}
            - {name: cluster, containerPort: 5000}
          envFrom:
            - configMapRef: {name: {{ .Values.name }}}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: CLUSTER_ADVERTISE
              value: "$(NODE_NAME).{{ .pods.name }}-peers.$(POD_NAMESPACE).svc.cluster.local"
            - {name: DATA_DIR, value: /data}
            - {name: SECRET_KEY_BASE_FILE, value: /run/secrets/hexhub/secret_key_base}
{{- range $name, $value := .pods.environment }}
            - {name: {{ $name }}, value: {{ include "hexhub.setting" (list $name $value) | quote }}}
{{- end }}
{{- if .Values.hub }}
            - {name: HEXHUB_APPLY, value: /etc/hexhub}
            - {name: HEXHUB_APPLY_SHARED, value: "true"}
{{- end }}
{{- range $name, $value := .Values.secrets.settings }}
            - name: {{ $name }}
              valueFrom: {secretKeyRef: {name: {{ include "hexhub.secret" $ }}, key: {{ $name }}}}
{{- end }}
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
            preStop:
              # Endpoints are taken away while this waits; then SIGTERM drains.
              exec: {command: ["sleep", "5"]}
          resources:
{{- range $name, $value := .pods.resources }}
            {{ $name }}: { {{- $first := true }}{{ range $kind, $size := $value }}{{ if not $first }}, {{ end }}{{ $kind }}: {{ include "hexhub.text" $size }}{{ $first = false }}{{ end -}} }
{{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /run/secrets/hexhub, readOnly: true}
            - {name: tmp, mountPath: /tmp}
{{- if .Values.hub }}
            - {name: set-up, mountPath: /etc/hexhub, readOnly: true}
{{- end }}
{{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
{{- end }}
      volumes:
        - name: secret
          secret: {secretName: {{ include "hexhub.secret" . }}, defaultMode: 0440}
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
{{- if .Values.hub }}
        - name: set-up
          configMap: {name: {{ .Values.name }}-set-up}
{{- end }}
{{- range .Values.extraVolumes }}
        - {{ toJson . }}
{{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        # Where the default class is NFS, EFS or SMB, name one of block volumes: LMDB's tables can be
        # damaged on file systems of the network.
{{- if .pods.storage.class }}
        storageClassName: {{ .pods.storage.class }}
{{- else }}
        # storageClassName: gp3
{{- end }}
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .pods.storage.size }}}
{{- end }}
