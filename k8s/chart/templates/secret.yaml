{{- /*
Helm resets the objects of a release on every upgrade and rollback, so the root secret is not one of
them. This hook creates its Secret, and is not rendered again while that Secret exists.
*/ -}}
{{- include "hexhub.checkRootSecret" . }}
{{- include "hexhub.checkBackupPassphrase" . }}
{{- $stored := include "hexhub.storedRootSecret" (list .Release.Namespace .Values.name) }}
{{- if and (not .Values.secrets.existing) (not (include "hexhub.secretIsPinned" .)) (or (not $stored) (include "hexhub.secretIsUnprotected" .)) }}
{{- if not .Values.secrets.generate }}
# A template: put 64 random hex digits here (openssl rand -hex 32) before the first apply, and keep a
# copy where the cluster cannot lose it. Nodes refuse to start with another one later.
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Values.name }}
{{- $annotations := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/resource-policy" "keep" }}
{{- if $stored }}
{{- /* An older chart adopts the Secret again only if it still has Helm's ownership metadata. */}}
{{- $metadata := (lookup "v1" "Secret" .Release.Namespace .Values.name).metadata }}
{{- $annotations = merge $annotations $metadata.annotations }}
  labels: {{ toJson $metadata.labels }}
{{- else }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- end }}
  annotations: {{ toJson $annotations }}
type: Opaque
{{- with omit (lookup "v1" "Secret" .Release.Namespace .Values.name | dig "data" dict) "secret_key_base" }}
data: {{ toJson . }}
{{- end }}
stringData:
  secret_key_base: {{ .Values.secrets.secretKeyBase | default (include "hexhub.fallbackRootSecret" .) | quote }}
{{- end }}
