{{/* The ports of URLs in the values, except those that are always open. */}}
{{- define "hexhub.ports" -}}
{{- $open := list 443 80 3128 8080 25 465 587 9000 4318 4000 -}}
{{- $found := .Values.networkPolicy.ports -}}
{{- if .Values.s3.port }}{{ $found = append $found (int .Values.s3.port) }}{{ end -}}
{{- $texts := toJson (list .Values.settings .Values.secrets.settings .Values.backup .Values.hub (.Values.readReplicas).settings) -}}
{{- range regexFindAll `://[^/?#" ]+` $texts -1 -}}
{{- $port := regexFind ":[0-9]+$" . | trimPrefix ":" | atoi -}}
{{- if and (gt $port 0) (lt $port 65536) }}{{ $found = append $found $port }}{{ end -}}
{{- end -}}
{{- $more := list -}}
{{- range $found }}{{ if not (has (int .) $open) }}{{ $more = append $more (int .) }}{{ end }}{{ end -}}
{{ $more | uniq | toYaml }}
{{- end }}

{{/* The egress rules of a NetworkPolicy. */}}
{{- define "hexhub.egress" }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
{{- if .Values.openShift }}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
{{- end }}
    - to:
        - podSelector:
            {{ include "hexhub.allNodes" . }}
      ports:
        - {port: 5000, protocol: TCP}
    # Upstream, bucket and advisories; through a proxy or from a server inside, 80, 3128 and 8080.
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 80, protocol: TCP}
        - {port: 3128, protocol: TCP}
        - {port: 8080, protocol: TCP}
    # Mail: SMTP_URL.
    - ports:
        - {port: 25, protocol: TCP}
        - {port: 465, protocol: TCP}
        - {port: 587, protocol: TCP}
    # MinIO: AWS_S3_PORT. Traces: HEXHUB_OTEL_ENDPOINT. Another hub as upstream.
    - ports:
        - {port: 9000, protocol: TCP}
        - {port: 4318, protocol: TCP}
        - {port: 4000, protocol: TCP}
{{- with include "hexhub.ports" . | fromYamlArray }}
    # Ports that the values name.
    - ports:
{{- range . }}
        - {port: {{ . }}, protocol: TCP}
{{- end }}
{{- end }}
{{- end }}
