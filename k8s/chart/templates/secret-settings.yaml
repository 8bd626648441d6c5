{{- /* Older charts stored the settings in the Secret NAME, whose copies are now missing or outdated. */}}
{{- if eq (.Values.secrets.existing | default "") .Values.name }}
{{- $previous := print .Values.name "-secret-settings" }}
{{- $next := lookup "v1" "Secret" .Release.Namespace .Values.name | dig "data" dict }}
{{- range $name, $value := lookup "v1" "Secret" .Release.Namespace $previous | dig "data" dict }}
{{- if and (hasKey ($.Values.secrets.settings | default dict) $name) (ne $value (get $next $name)) }}
{{- fail (printf `The Secret %[2]s lacks the current value of %[4]s. If it has a newer one, delete the Secret %[3]s. Otherwise, first run: kubectl -n %[1]s patch secret %[2]s -p "{\"data\":$(kubectl -n %[1]s get secret %[3]s -o jsonpath={.data})}"` $.Release.Namespace $.Values.name $previous $name) }}
{{- end }}
{{- end }}
{{- end }}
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
