{{/* The voters or the read replicas. `.pods` holds the values in which they differ. */}}
{{- define "hexhub.statefulSet" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .pods.name }}
  labels: {app.kubernetes.io/name: {{ .pods.name }}}
  annotations: {checksum/pods: {{ include "hexhub.podsChecksum" . | quote }}}
spec:
  serviceName: {{ .pods.name }}-peers
  replicas: {{ .pods.replicas }}
  # All at once: a fresh cluster forms only when all of CLUSTER_EXPECT are there.
  podManagementPolicy: Parallel
  # Without `partition`, Kubernetes can recreate a deleted pod from the previous revision.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .pods.name }}}
  template:
    {{- include "hexhub.podTemplate" . }}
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

{{- define "hexhub.podTemplate" }}
    metadata:
      labels: {app.kubernetes.io/name: {{ .pods.name }}}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "4000"
        prometheus.io/path: /metrics
        # Restarts the pods with each release, even if the image tag is unchanged.
        hexhub/chart-version: {{ .Chart.AppVersion | quote }}
        checksum/settings: {{ include "hexhub.settingsChecksum" . | quote }}
        checksum/secrets: {{ include "hexhub.secretsChecksum" . | quote }}
{{- range $name, $value := .Values.podAnnotations }}
        {{ $name | quote }}: {{ include "hexhub.text" $value | quote }}
{{- end }}
    spec:
      {{- include "hexhub.podOptions" . }}
      terminationGracePeriodSeconds: 40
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
      containers:
        - name: hexhub
          {{- include "hexhub.container" . }}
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
{{- if not (include "hexhub.taggedVersion" .) }}
            postStart:
              exec:
                command:
                  - sh
                  - -c
                  - |-
                    {{ include "hexhub.versionCheck" . }}
{{- end }}
            preStop:
              # Endpoints are taken away while this waits; then SIGTERM drains.
              exec: {command: ["sleep", "5"]}
      volumes:
        {{- include "hexhub.volumes" . }}
{{- end }}

{{/* Changes when an upgrade restarts the pods. */}}
{{- define "hexhub.podsChecksum" -}}
{{ include "hexhub.podTemplate" . | fromYaml | toJson | sha256sum }}
{{- end }}
