{{- $survivor := (.Values.recover).pod }}
{{- if or (.Values.restore).from $survivor }}
{{- /* A release would repeat the restore on a rollback. Only `helm template` cannot list Secrets. */}}
{{- if or .Release.IsUpgrade (lookup "v1" "Secret" .Release.Namespace "") }}
{{- fail (printf "%s is only for `helm template`: see docs/operations/kubernetes.md." (ternary "restore.from" "recover.pod" (empty $survivor))) }}
{{- end }}
{{- $name := print .Values.name "-restore" }}
{{- $pod := dict "Values" .Values "Release" .Release "pods" .Values "node" ($survivor | default (print .Values.name "-0")) }}
{{- $command := list }}
{{- if $survivor }}
{{- if (.Values.restore).from }}{{ fail "Set either recover.pod or restore.from." }}{{ end }}
{{- if not (regexMatch (printf "^%s-[0-9]+$" .Values.name) $survivor) }}
{{- fail (printf "recover.pod must name a voter's pod, such as %s-0." .Values.name) }}
{{- end }}
{{- if not .Values.recover.discard }}{{ fail "recover.discard must list every other voter." }}{{ end }}
{{- $command = concat (list "hexhub" "cluster" "recover" "--discard-others") .Values.recover.discard }}
{{- else }}
{{- $passphraseFile := .Values.restore.passphraseFile | default (.Values.settings).HEXHUB_BACKUP_PASSPHRASE_FILE }}
{{- if and (not $passphraseFile) (hasKey (.Values.secrets.settings | default dict) "HEXHUB_BACKUP_PASSPHRASE") }}
{{- $passphraseFile = "/run/secrets/hexhub/HEXHUB_BACKUP_PASSPHRASE" }}
{{- end }}
{{- $command = list "hexhub" "backup" "restore" .Values.restore.from }}
{{- with $passphraseFile }}{{ $command = concat $command (list "--passphrase-file" .) }}{{ end }}
{{- with .Values.restore.at }}{{ $command = concat $command (list "--at" .) }}{{ end }}
{{- if .Values.restore.replace }}{{ $command = append $command "--replace" }}{{ end }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}}
{{- with .Values.podAnnotations }}
      annotations: {{ include "hexhub.annotations" . }}
{{- end }}
    spec:
      restartPolicy: Never
      {{- include "hexhub.podOptions" $pod }}
      # Pods on one machine can share a ReadWriteOnce volume, so stay away from running voters.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: {{ .Values.name }}}
      containers:
        - name: hexhub
          command: {{ toJson $command }}
          {{- include "hexhub.container" $pod }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $pod.node }}}
        {{- include "hexhub.volumes" $pod }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress, Egress]
  {{- include "hexhub.egress" . }}
{{- end }}
{{- end }}
