{{- if .Values.networkPolicy.enabled }}
# HTTP from everywhere inside, the cluster port from members alone; out: DNS, members, and the usual
# ports of what settings name. Another port than these is dropped without a word: add it here.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Values.name }}
  labels: {app.kubernetes.io/name: {{ .Values.name }}}
spec:
  podSelector:
    {{ include "hexhub.allNodes" . }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
    - from:
        - podSelector:
            {{ include "hexhub.allNodes" . }}
      ports:
        - {port: cluster, protocol: TCP}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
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
