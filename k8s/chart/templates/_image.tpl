{{- define "hexhub.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}

{{/* The HexHub version in the image tag. Empty for a tag such as `latest`. */}}
{{- define "hexhub.taggedVersion" -}}
{{ regexFind `^v?[0-9]+\.[0-9]+\.[0-9]+` .Values.image.tag | trimPrefix "v" }}
{{- end }}

{{/*
A script that logs a warning if the image is not of the chart's version. Only the container can
check that, and an older HexHub has no such check. It always succeeds, or the container would stop.
*/}}
{{- define "hexhub.versionCheck" -}}
running=$(hexhub --version); [ "$running" = "hexhub {{ .Chart.AppVersion }}" ] || printf '{"level":"warning","event":"the image and the chart have different versions; set image.tag","image":"%s","chart":"{{ .Chart.AppVersion }}"}\n' "${running#hexhub }" >>/proc/1/fd/2; true
{{- end }}
