{{/* A value as text. Helm reads every number as a float, which prints as 3.3554432e+07. */}}
{{- define "hexhub.text" -}}
{{- if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ toString . }}{{ end -}}
{{- end }}

{{/* Annotations or labels as JSON. Kubernetes accepts only strings as their values. */}}
{{- define "hexhub.annotations" -}}
{{- $found := dict -}}
{{- range $name, $value := . }}{{ $_ := set $found $name (include "hexhub.text" $value) }}{{ end -}}
{{ toJson $found }}
{{- end }}

{{/* The text of a setting, given its name and value. Helm reads an unquoted `off` as false. */}}
{{- define "hexhub.setting" -}}
{{- $text := include "hexhub.text" (last .) -}}
{{- if and (eq $text "false") (has (trimPrefix "HEXHUB_" (first .)) (list "SECRET_SCAN" "DEPENDENCY_CHECK")) -}}
{{- $text = "off" -}}
{{- end -}}
{{ $text }}
{{- end }}

{{/* A label selector for the voters and the read replicas. */}}
{{- define "hexhub.allNodes" -}}
{{- if (.Values.readReplicas).count -}}
matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [{{ .Values.name }}, {{ .Values.name }}-replica]}]
{{- else -}}
matchLabels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- end -}}
{{- end }}

{{/* Settings beyond those that every installation has. */}}
{{- define "hexhub.settings" -}}
{{- $found := dict "LOG_FORMAT" "json" -}}
{{- if (.Values.backup).destination -}}
{{- $names := dict "destination" "DIR" "every" "EVERY" "keep" "KEEP" "endpoint" "S3_ENDPOINT" "region" "S3_REGION" -}}
{{- /* `helm upgrade --reuse-values` omits the defaults that the installed chart did not have. */ -}}
{{- $backup := deepCopy .Values.backup -}}
{{- range $key, $value := dict "every" "5m" "keep" 7 -}}
{{- if not (hasKey $backup $key) }}{{ $_ := set $backup $key $value }}{{ end -}}
{{- end -}}
{{- range $key, $value := $backup -}}
{{- if $value }}{{ $_ := set $found (print "HEXHUB_BACKUP_" (get $names $key)) (toString $value) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if include "hexhub.backupsLackRootSecret" . }}{{ $_ := set $found "HEXHUB_SECRET_IS_GENERATED" "true" }}{{ end -}}
{{- with .Values.s3 -}}
{{- if .bucket -}}
{{- $_ := merge $found (dict "STORAGE_TYPE" "s3" "S3_BUCKET" .bucket) -}}
{{- if .region }}{{ $_ := set $found "AWS_REGION" .region }}{{ end -}}
{{- if .host }}{{ $_ := set $found "AWS_S3_HOST" .host }}{{ end -}}
{{- if .port }}{{ $_ := set $found "AWS_S3_PORT" (toString .port) }}{{ end -}}
{{- if .scheme }}{{ $_ := set $found "AWS_S3_SCHEME" .scheme }}{{ end -}}
{{- if .pathStyle }}{{ $_ := set $found "AWS_S3_PATH_STYLE" "true" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $name, $value := .Values.settings -}}
{{- $_ := set $found $name (include "hexhub.setting" (list $name $value)) -}}
{{- end -}}
{{ toYaml $found }}
{{- end }}

{{/* hub.yaml, with `off` restored where Helm has read it as false. */}}
{{- define "hexhub.hubFile" -}}
{{ regexReplaceAll `(?m)^( *secret_scan): false$` (toYaml .Values.hub) `${1}: "off"` }}
{{- end }}

{{/* Changes with the pods' environment. `hub` is left out, because running nodes apply it. */}}
{{- define "hexhub.settingsChecksum" -}}
{{ list .Values.url .Values.behindProxy (include "hexhub.settings" .) | toJson | sha256sum }}
{{- end }}

{{/* Empty for the namespace's default account. */}}
{{- define "hexhub.serviceAccount" -}}
{{- with .Values.serviceAccount -}}
{{- if .name }}{{ .name }}{{ else if .create }}{{ $.Values.name }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Deleted pods remain Raft members. The ConfigMap has the size even while no pod is running.
Pods outlive their StatefulSet while the volumes are enlarged. */}}
{{- define "hexhub.checkQuorum" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.name -}}
{{- $pods := dig "spec" "replicas" 0 $set -}}
{{- range until (ternary 16 0 (empty $set)) -}}
{{- if lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $.Values.name .) }}{{ $pods = add1 . }}{{ end -}}
{{- end -}}
{{- $expected := lookup "v1" "ConfigMap" .Release.Namespace .Values.name | dig "data" "CLUSTER_EXPECT" 0 -}}
{{- $members := max $pods $expected -}}
{{- if and (lt (int64 .Values.replicas) (int64 $members)) (not .Values.confirmScaleDown) -}}
{{- $effect := ternary "lose the quorum" "delete voters" (le (mul 2 .Values.replicas) $members) -}}
{{- fail (printf "Scaling from %d replicas to %d would %s. To retain the voters, set replicas to their number (1, 3 or 5). Otherwise, run `hexhub cluster leave` in each pod that will be deleted, then upgrade with --set confirmScaleDown=true." $members (int .Values.replicas) $effect) -}}
{{- end -}}
{{- end }}

{{/* The trusted ranges from which a pod other than the proxy can send X-Forwarded-For, if any. */}}
{{- define "hexhub.openProxyRanges" -}}
{{- $restricted := and .Values.networkPolicy.enabled .Values.networkPolicy.httpFrom -}}
{{- if not (or $restricted .Values.confirmBehindProxy) -}}
{{- $trusted := list ((.Values.settings).BEHIND_PROXY | default .Values.behindProxy) -}}
{{- range list .Values.settings .Values.secrets.settings (.Values.readReplicas).settings | compact -}}
{{- $trusted = concat $trusted (values (pick . "BEHIND_PROXY" "HEXHUB_BEHIND_PROXY")) -}}
{{- end -}}
{{- $ranges := list -}}
{{- range regexFindAll `[0-9A-Fa-f.:]+/[0-9.]+` (join " " $trusted) -1 -}}
{{- if not (regexMatch `^[0-9.]+/32$|/128$` .) }}{{ $ranges = append $ranges . }}{{ end -}}
{{- end -}}
{{ $ranges | uniq | join ", " }}
{{- end -}}
{{- end }}

{{/* An allowlist of IP addresses restricts nothing while a client can choose its address. */}}
{{- define "hexhub.checkAdminNetworks" -}}
{{- $secret := hasKey (.Values.secrets.settings | default dict) "HEXHUB_ADMIN_NETWORKS" -}}
{{- if or $secret (.Values.settings).HEXHUB_ADMIN_NETWORKS ((.Values.readReplicas).settings).HEXHUB_ADMIN_NETWORKS -}}
{{- with include "hexhub.openProxyRanges" . -}}
{{- fail (printf "HEXHUB_ADMIN_NETWORKS cannot be enforced: any pod in %s (behindProxy) can claim an allowed IP address. Set networkPolicy.httpFrom to the ingress controller, or list its addresses in behindProxy. If only proxies can connect from that range, set confirmBehindProxy=true." .) -}}
{{- end -}}
{{- end -}}
{{- end }}
