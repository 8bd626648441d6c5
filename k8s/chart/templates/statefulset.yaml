{{- include "hexhub.checkQuorum" . }}
{{- include "hexhub.checkRollout" . }}
{{- if eq (int .Values.replicas) 3 }}
# Three members, each with a disk of its own, on machines of their own.
{{- end }}
{{ include "hexhub.statefulSet" (dict "Values" .Values "Release" .Release "Chart" .Chart "pods" .Values) }}
