{{- if .Values.ingress.enabled }}
{{- $host := (urlParse .Values.url).hostname }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
{{- $annotations := deepCopy (.Values.ingress.annotations | default dict) }}
{{- $bodySize := "nginx.ingress.kubernetes.io/proxy-body-size" }}
{{- if and .Values.ingress.bodySize (not (hasKey $annotations $bodySize)) }}
{{- $_ := set $annotations $bodySize .Values.ingress.bodySize }}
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
