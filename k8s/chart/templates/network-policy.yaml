{{- if .Values.networkPolicy.enabled }}
# Ingress: HTTP from every pod unless its rule has `from`, and the cluster port from members.
# Egress: DNS, members and common service ports. Other ports are dropped silently: add them here.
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
{{- with .Values.networkPolicy.httpFrom }}
      from: {{ toJson . }}
{{- end }}
    - from:
        - podSelector:
            {{ include "hexhub.allNodes" . }}
      ports:
        - {port: cluster, protocol: TCP}
  {{- include "hexhub.egress" . }}
{{- end }}
