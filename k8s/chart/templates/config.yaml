# Settings: see docs/configuration.md. Pods read them at startup.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
data:
  HEXHUB_URL: {{ .Values.url | quote }}
  # Addresses of the ingress: the pods' network.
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
