{{- if .Values.serviceMonitor.enabled }}
{{- $labels := set (deepCopy (.Values.serviceMonitor.labels | default dict)) "app.kubernetes.io/name" .Values.name }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Values.name }}
  labels: {{ include "hexhub.annotations" $labels }}
spec:
  selector:
    {{ include "hexhub.allNodes" . }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
{{- with .Values.serviceMonitor.keySecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: key}
{{- end }}
      # The operator names a job after its Service, and the alert rules select job="hexhub".
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ .Values.serviceMonitor.job | default "hexhub" | quote }}}
        - {action: replace, targetLabel: hub, replacement: {{ .Values.name | quote }}}
{{- if not (include "hexhub.taggedVersion" .) }}
      metricRelabelings:
        - {action: replace, sourceLabels: [__name__], regex: hexhub_build_info, targetLabel: chart_version, replacement: {{ .Chart.AppVersion | quote }}}
{{- end }}
{{- end }}
