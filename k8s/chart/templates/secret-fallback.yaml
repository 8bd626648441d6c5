{{- $name := include "hexhub.fallbackSecret" . }}
{{- $value := include "hexhub.fallbackRootSecret" . }}
{{- /* Helm 3 cannot roll back to a revision with a retained object that the current one lacks. */}}
{{- if and .Values.secrets.existing .Release.IsUpgrade }}
{{- $annotations := lookup "v1" "Secret" .Release.Namespace $name | dig "metadata" "annotations" dict }}
{{- if and (hasKey $annotations "helm.sh/resource-policy") (eq (get $annotations "meta.helm.sh/release-name") .Release.Name) }}
{{- $value = include "hexhub.storedRootSecret" (list .Release.Namespace $name) }}
{{- end }}
{{- end }}
{{- if $value }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- if not (include "hexhub.storedRootSecret" (list .Release.Namespace (include "hexhub.secret" .))) }}
  # With --no-hooks, this is the only copy.
  annotations: {helm.sh/resource-policy: keep}
{{- end }}
type: Opaque
data:
  secret_key_base: {{ b64enc $value | quote }}
{{- end }}
