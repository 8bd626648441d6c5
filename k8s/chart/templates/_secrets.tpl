{{/* The Secret with secret_key_base. */}}
{{- define "hexhub.secret" -}}
{{ .Values.secrets.existing | default .Values.name }}
{{- end }}

{{/* The Secret with the values of `secrets.settings`. */}}
{{- define "hexhub.settingsSecret" -}}
{{ .Values.secrets.existing | default (print .Values.name "-secret-settings") }}
{{- end }}

{{/* The root secret in the cluster, given a namespace and a Secret's name. Empty if there is none. */}}
{{- define "hexhub.storedRootSecret" -}}
{{ lookup "v1" "Secret" (first .) (last .) | dig "data" "secret_key_base" "" | b64dec | trim }}
{{- end }}

{{/* The Secret from which the installed pods read the root secret. Empty before the installation. */}}
{{- define "hexhub.mountedSecret" -}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.name | dig "spec" "template" "spec" "volumes" list -}}
{{- if eq .name "secret" -}}
{{- $names := list (.secret).secretName -}}
{{- range (.projected).sources }}{{ $names = append $names (.secret).name }}{{ end -}}
{{ without (compact $names) (include "hexhub.fallbackSecret" $) | first }}
{{- end -}}
{{- end -}}
{{- end }}

{{/*
Non-empty if Helm can delete the Secret NAME. Charts before 0.4.0 rendered it as a part
of the release, and with `generate: false` did not mark it as retained.
*/}}
{{- define "hexhub.secretIsUnprotected" -}}
{{- $annotations := lookup "v1" "Secret" .Release.Namespace .Values.name | dig "metadata" "annotations" dict -}}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") .Release.Name) (ne (get $annotations "helm.sh/resource-policy") "keep") -}}
true
{{- end -}}
{{- end }}

{{/* Non-empty if the Secret NAME stays in the release, which took it over from an older chart. */}}
{{- define "hexhub.secretIsPinned" -}}
{{- if and (hasPrefix "v3." .Capabilities.HelmVersion.Version) (not .Values.secrets.existing) -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace .Values.name -}}
{{- $annotations := dig "metadata" "annotations" dict $secret -}}
{{- $isOwned := eq (get $annotations "meta.helm.sh/release-name") .Release.Name -}}
{{- if and $isOwned (dig "data" "secret_key_base" "" $secret | b64dec | trim) (not (hasKey $annotations "hexhub/detached")) -}}
true
{{- end -}}
{{- end -}}
{{- end }}

{{- define "hexhub.fallbackSecret" -}}
{{ .Values.name }}-root-secret-fallback
{{- end }}

{{/* A root secret for a new hub. Every template gets the same value, but subcharts share .Release. */}}
{{- define "hexhub.generatedRootSecret" -}}
{{- if and .Values.secrets.generate (not (include "hexhub.mountedSecret" .)) -}}
{{- $key := print "rootSecret/" .Values.name -}}
{{- if not (hasKey .Release $key) }}{{ $_ := set .Release $key (randBytes 48 | sha256sum) }}{{ end -}}
{{ get .Release $key }}
{{- end -}}
{{- end }}

{{/*
A copy of the root secret, for a release in which the Secret NAME can be missing. An installation with
--no-hooks does not create it. A rollback to an older chart with `generate: false` removes its protection,
and a rollback from there deletes it. So does an upgrade from there with --no-hooks. Pods read the copy
only while NAME is missing.
*/}}
{{- define "hexhub.fallbackRootSecret" -}}
{{- if not .Values.secrets.existing -}}
{{- $copy := include "hexhub.storedRootSecret" (list .Release.Namespace (include "hexhub.fallbackSecret" .)) -}}
{{- $stored := include "hexhub.storedRootSecret" (list .Release.Namespace .Values.name) -}}
{{- if or $copy (not $stored) (not .Values.secrets.generate) (include "hexhub.secretIsUnprotected" .) -}}
{{ $stored | default .Values.secrets.secretKeyBase | default $copy | default (include "hexhub.generatedRootSecret" .) }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Refuses values with which the pods would lose their root secret, or start with another one. */}}
{{- define "hexhub.checkRootSecret" -}}
{{- $namespace := .Release.Namespace -}}
{{- $name := include "hexhub.secret" . -}}
{{- $stored := include "hexhub.storedRootSecret" (list $namespace $name) -}}
{{- $given := ternary "" (trim (.Values.secrets.secretKeyBase | default "")) (not (empty .Values.secrets.existing)) -}}
{{- if and $given $stored (ne $given $stored) -}}
{{- fail (printf "secrets.secretKeyBase differs from the root secret in the Secret %[2]s, which Helm never replaces. If the value is retired, add --set secrets.secretKeyBase= and remove it from your files. For a new hub without data, first delete that Secret. If you just rotated to this value, put it into FILE, and first run: kubectl -n %[1]s create secret generic %[2]s --from-file=secret_key_base=FILE --dry-run=client -o json | kubectl -n %[1]s patch secret %[2]s --patch-file /dev/stdin" $namespace $name) -}}
{{- end -}}
{{- if and (include "hexhub.secretIsUnprotected" .) (not $given) -}}
{{- fail (printf "This upgrade, or a later uninstallation, would delete the Secret %s, which contains the root secret. First run: kubectl -n %s annotate secret %s helm.sh/resource-policy=keep" .Values.name $namespace .Values.name) -}}
{{- end -}}
{{- with $mounted := include "hexhub.mountedSecret" . -}}
{{- $current := include "hexhub.storedRootSecret" (list $namespace $mounted) -}}
{{- $next := $stored | default $given | default (include "hexhub.fallbackRootSecret" $) -}}
{{- $fallback := include "hexhub.fallbackSecret" $ -}}
{{- $copy := include "hexhub.storedRootSecret" (list $namespace $fallback) -}}
{{- if and $copy (not $current) (eq $mounted $.Values.name) (ne $copy (trim $next)) -}}
{{- fail (printf "The Secret %s is missing, so the pods use the root secret in the Secret %s, and these values would replace it. Put the current root secret into FILE, and first run: kubectl -n %s create secret generic %s --from-file=secret_key_base=FILE" $mounted $fallback $namespace $mounted) -}}
{{- else if and $current $next (ne $current $next) -}}
{{- fail (printf "The pods use the root secret in the Secret %s, and the Secret %s would give them another one. To keep it, add --set secrets.existing=%s. If you rotated the root secret, first update or delete the Secret %s." $mounted $name $mounted $mounted) -}}
{{- else if and $current (not $next) (not $.Values.secrets.existing) -}}
{{- fail (printf "The pods use the root secret in the Secret %s, but these values do not name it. Add --set secrets.existing=%s, or --reuse-values." $mounted $mounted) -}}
{{- else if and (not $next) $.Values.secrets.generate (not $.Values.secrets.existing) -}}
{{- fail (printf "The Secret %s has no root secret, and a new one could not decrypt the data of this hub. Restore it from your copy: kubectl -n %s create secret generic %s --from-file=secret_key_base=FILE." $name $namespace $name) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Non-empty if the chart generates the root secret, and the scheduled backups would omit it. */}}
{{- define "hexhub.backupsLackRootSecret" -}}
{{- $given := merge dict (.Values.settings | default dict) (.Values.secrets.settings | default dict) -}}
{{- $isGenerated := and .Values.secrets.generate (not .Values.secrets.existing) (not .Values.secrets.secretKeyBase) -}}
{{- $hasPassphrase := or $given.HEXHUB_BACKUP_PASSPHRASE $given.HEXHUB_BACKUP_PASSPHRASE_FILE -}}
{{- if and $isGenerated (or (.Values.backup).destination $given.HEXHUB_BACKUP_DIR) (not $hasPassphrase) -}}
true
{{- end -}}
{{- end }}

{{/* Refuses only a new hub. An existing or restored one keeps running, and reports a problem. */}}
{{- define "hexhub.checkBackupPassphrase" -}}
{{- $stored := include "hexhub.storedRootSecret" (list .Release.Namespace .Values.name) -}}
{{- $copy := include "hexhub.storedRootSecret" (list .Release.Namespace (include "hexhub.fallbackSecret" .)) -}}
{{- $hasData := or .Release.IsUpgrade $stored $copy (.Values.restore).from (.Values.recover).pod -}}
{{- if and (include "hexhub.backupsLackRootSecret" .) (not $hasData) -}}
{{- fail "Backups require a passphrase, because they could not be restored without the root secret that this chart generates. Set secrets.settings.HEXHUB_BACKUP_PASSPHRASE, and store a copy outside the cluster." -}}
{{- end -}}
{{- end }}

{{/* Changes with the secret settings. A new root secret needs more than a rolling restart. */}}
{{- define "hexhub.secretsChecksum" -}}
{{- $existing := dict -}}
{{- with .Values.secrets.existing }}{{ $existing = lookup "v1" "Secret" $.Release.Namespace . }}{{ end -}}
{{ list .Values.secrets.settings $existing.data | toJson | sha256sum }}
{{- end }}
