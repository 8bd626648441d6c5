{{- if .Values.ingress.enabled }}
{{- $host := (urlParse .Values.url).hostname }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- $annotations := deepCopy (.Values.ingress.annotations | default dict) }}
{{- $bodySize := "nginx.ingress.kubernetes.io/proxy-body-size" }}
{{- /* The value is absent after `helm upgrade --reuse-values` from 0.1.0. */}}
{{- $limit := dig "bodySize" "129m" .Values.ingress }}
{{- if and $limit (not (hasKey $annotations $bodySize)) }}
{{- $_ := set $annotations $bodySize $limit }}
{{- end }}
{{- $readTimeout := "nginx.ingress.kubernetes.io/proxy-read-timeout" }}
{{- if not (hasKey $annotations $readTimeout) }}
{{- $_ := set $annotations $readTimeout (include "hexhub.readTimeout" .) }}
{{- end }}
{{- with $annotations }}
  annotations: {{ include "hexhub.annotations" . }}
{{- end }}
spec:
{{- with .Values.ingress.class }}
  ingressClassName: {{ . }}
{{- end }}
{{- with .Values.ingress.tlsSecret }}
  tls:
    - {hosts: [{{ $host }}], secretName: {{ . }}}
{{- end }}
  rules:
    - host: {{ $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ .Values.name }}, port: {name: http}}
{{- end }}
