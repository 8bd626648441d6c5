{{/*
The unready voter, if this upgrade restarts a ready one first and so loses the quorum. A rollout starts
with the highest ordinal, and considers neither the lower ones nor the disruption budget.
*/}}
{{- define "hexhub.unreadyVoter" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.name -}}
{{- $checksum := include "hexhub.podsChecksum" (dict "Values" .Values "Release" .Release "Chart" .Chart "pods" .Values) -}}
{{- $restarts := ne $checksum (dig "metadata" "annotations" "checksum/pods" "" $set) -}}
{{- $hasBareQuorum := and (eq (dig "spec" "replicas" 0 $set | int) 3) (eq (dig "status" "readyReplicas" 0 $set | int) 2) -}}
{{- if and $restarts $hasBareQuorum (eq (int .Values.replicas) 3) -}}
{{- $unready := list -}}
{{- range list 0 1 -}}
{{- $name := print $.Values.name "-" . -}}
{{- $isReady := false -}}
{{- range lookup "v1" "Pod" $.Release.Namespace $name | dig "status" "conditions" list -}}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end -}}
{{- end -}}
{{- if not $isReady }}{{ $unready = append $unready $name }}{{ end -}}
{{- end -}}
{{ join " and " $unready }}
{{- end -}}
{{- end }}

{{/* The seconds since a Kubernetes timestamp. A missing one is long ago. */}}
{{- define "hexhub.secondsSince" -}}
{{ sub (now | unixEpoch) (. | default "1970-01-01T00:00:00Z" | toDate "2006-01-02T15:04:05Z07:00" | unixEpoch) }}
{{- end }}

{{/* Refuses that upgrade, unless it may be the repair of the release that made the voter fail. */}}
{{- define "hexhub.checkRollout" -}}
{{- with $name := include "hexhub.unreadyVoter" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace $.Values.name -}}
{{- $mayRepair := ne (dig "status" "currentRevision" "" $set) (dig "status" "updateRevision" "" $set) -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (splitList " " $name | first) -}}
{{- /* A normal restart is pending for seconds. A crash loop pauses for up to five minutes. */ -}}
{{- $age := dig "metadata" "creationTimestamp" "" $pod | include "hexhub.secondsSince" | int64 -}}
{{- if and (eq (dig "status" "phase" "" $pod) "Pending") (gt $age 60) }}{{ $mayRepair = true }}{{ end -}}
{{- range dig "status" "containerStatuses" list $pod -}}
{{- $isFailing := ne (dig "state" "waiting" "reason" "ContainerCreating" .) "ContainerCreating" -}}
{{- $sinceExit := dig "lastState" "terminated" "finishedAt" "" . | include "hexhub.secondsSince" | int64 -}}
{{- if or $isFailing (lt $sinceExit 600) }}{{ $mayRepair = true }}{{ end -}}
{{- end -}}
{{- /* The confirmation names a revision, so that --reuse-values does not carry it over. */ -}}
{{- if not (or $mayRepair (eq (int $.Values.confirmRestart) $.Release.Revision)) -}}
{{- fail (printf "%s is not ready, so restarting another voter would interrupt writes. Repeat the upgrade when all pods are ready. To upgrade now, add --set confirmRestart=%d." $name $.Release.Revision) -}}
{{- end -}}
{{- end -}}
{{- end }}
