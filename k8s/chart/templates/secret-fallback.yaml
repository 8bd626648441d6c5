{{- with include "hexhub.fallbackRootSecret" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "hexhub.fallbackSecret" $ }}
  labels: {app.kubernetes.io/name: {{ $.Values.name }}}
type: Opaque
data:
  secret_key_base: {{ b64enc . | quote }}
{{- end }}
