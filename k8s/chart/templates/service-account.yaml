{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "hexhub.serviceAccount" . | quote }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- with .Values.serviceAccount.annotations }}
  annotations: {{ include "hexhub.annotations" . }}
{{- end }}
automountServiceAccountToken: false
{{- end }}
