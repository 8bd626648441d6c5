{{- /*
Helm 3 rolls back to an older chart only if the current revision contains the Secret NAME, too. This
object repeats the stored Secret. Its resourceVersion makes the API server refuse the object after any
change, such as a rotation, so that no rollback can write it back, even with --force.
*/ -}}
{{- if include "hexhub.secretIsPinned" . }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace .Values.name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- /* Adding the annotation would change the Secret, and so prevent a rollback to this revision. */}}
{{- if not (include "hexhub.secretIsUnprotected" .) }}
  annotations: {helm.sh/resource-policy: keep}
{{- end }}
  resourceVersion: {{ $secret.metadata.resourceVersion | quote }}
type: Opaque
{{- /* With `data`, a rollback to an older chart would delete the keys that were added by hand. */}}
stringData:
{{- range $name, $value := $secret.data }}
{{- if or (eq $name "secret_key_base") (hasKey ($.Values.secrets.settings | default dict) $name) }}
  {{ $name }}: {{ b64dec $value | quote }}
{{- end }}
{{- end }}
{{- end }}
