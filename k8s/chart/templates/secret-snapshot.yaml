{{- /*
Revisions of charts before 0.4.0 contain their root secret, and a rollback to one overwrites the Secret
NAME, which can be the only copy of a newer root secret. No rollback changes the object of this hook.
Its name depends on its content, so an upgrade after such a rollback does not replace it either.
*/ -}}
{{- $annotations := lookup "v1" "Secret" .Release.Namespace .Values.name | dig "metadata" "annotations" dict }}
{{- $stored := include "hexhub.storedRootSecret" (list .Release.Namespace .Values.name) }}
{{- $name := printf "%s-root-secret-%s" .Values.name (sha256sum $stored | trunc 8) }}
{{- $isFromOlderChart := eq (get $annotations "meta.helm.sh/release-name") .Release.Name }}
{{- if and $stored $isFromOlderChart (not (hasKey $annotations "hexhub/detached")) (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}, hexhub/snapshot-of: {{ .Values.name }}}
  annotations: {helm.sh/hook: pre-upgrade, helm.sh/resource-policy: keep}
type: Opaque
data:
  secret_key_base: {{ b64enc $stored | quote }}
{{- end }}
