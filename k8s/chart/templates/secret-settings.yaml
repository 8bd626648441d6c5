{{- if and .Values.secrets.settings (not .Values.secrets.existing) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "hexhub.settingsSecret" . }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
type: Opaque
{{- /* Kubernetes never removes a key that was written through stringData. */}}
data:
{{- range $name, $value := .Values.secrets.settings }}
  {{ $name }}: {{ $value | b64enc | quote }}
{{- end }}
{{- end }}
