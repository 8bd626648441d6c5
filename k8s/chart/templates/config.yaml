{{- include "hexhub.checkAdminNetworks" . -}}
# Settings: see docs/reference/configuration.md. Pods read them at startup.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
data:
  HEXHUB_URL: {{ .Values.url | quote }}
  # IP addresses of the ingress controller. Any pod in this range that can reach the hub can claim
  # another IP address, and so pass HEXHUB_ADMIN_NETWORKS. See docs/reference/kubernetes.md.
  BEHIND_PROXY: {{ .Values.behindProxy | quote }}
  CLUSTERING_ENABLED: "true"
  CLUSTER_EXPECT: {{ .Values.replicas | quote }}
  CLUSTER_DISCOVERY_TYPE: "dns"
  CLUSTER_DNS_HOSTNAME: "{{ .Values.name }}-peers"
{{- range $name, $value := include "hexhub.settings" . | fromYaml }}
  {{ $name }}: {{ $value | quote }}
{{- end }}
{{- with .Values.hub }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Values.name }}-set-up
  labels: {app.kubernetes.io/name: {{ $.Values.name }}}
data:
  hub.yaml: {{ include "hexhub.hubFile" $ | quote }}
{{- end }}
