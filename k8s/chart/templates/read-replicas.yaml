{{- if (.Values.readReplicas).count }}
{{- $own := .Values.readReplicas }}
{{- $name := printf "%s-replica" .Values.name }}
{{- $pods := dict "name" $name "replicas" $own.count "antiAffinity" "preferred" }}
{{- /* `helm upgrade --reuse-values` omits new defaults, so every value but `count` may be absent. */}}
{{- range list "nodeSelector" "tolerations" "resources" }}
{{- $_ := set $pods . (get $own . | default (get $.Values .)) }}
{{- end }}
{{- $_ := set $pods "storage" (merge (deepCopy ($own.storage | default dict)) .Values.storage) }}
{{- $_ := set $pods "environment" (set (deepCopy ($own.settings | default dict)) "CLUSTER_ROLE" "replica") }}
{{- if not (or (hasKey $pods.environment "HEXHUB_ALTERNATE_URLS") (hasKey (.Values.settings | default dict) "HEXHUB_ALTERNATE_URLS")) }}
{{- $urls := printf "http://%[1]s,http://%[1]s.%[2]s,http://%[1]s.%[2]s.svc,http://%[1]s.%[2]s.svc.cluster.local" $name .Release.Namespace }}
{{- $_ := set $pods.environment "HEXHUB_ALTERNATE_URLS" $urls }}
{{- end }}
# Read replicas have their own name label. The voters' selectors, one of which is immutable, match
# on that label alone and must not select replicas.
{{ include "hexhub.statefulSet" (dict "Values" .Values "Release" .Release "Chart" .Chart "pods" $pods) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  # A write is visible immediately only on the replica that handled it.
  sessionAffinity: ClientIP
  ports:
    - {name: http, port: 80, targetPort: http}
---
# Gives each replica a DNS name. Discovery uses only the voters' headless Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: cluster, port: 5000, targetPort: cluster}
{{- if .Values.disruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  maxUnavailable: 1
  # No quorum depends on a replica, so one that is not ready must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
{{- end }}
{{- end }}
