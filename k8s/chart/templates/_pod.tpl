{{/* The parts that the nodes and the restore Job share. `.pods` holds the values in which they differ. */}}

{{- define "hexhub.podOptions" }}
{{- with include "hexhub.serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
{{- end }}
      enableServiceLinks: false
      automountServiceAccountToken: false
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.openShift }}
{{- $_ := merge $security (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
{{- range $name, $value := .Values.podSecurityContext }}{{ $_ := set $security $name $value }}{{ end }}
      securityContext: {{- toYaml $security | nindent 8 }}
{{- with .pods.nodeSelector }}
      nodeSelector: {{ toJson . }}
{{- end }}
{{- with .pods.tolerations }}
      tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
      imagePullSecrets:
{{- range . }}
        - {name: {{ . }}}
{{- end }}
{{- end }}
{{- end }}

{{/* `.node` names the node, if the pod has another name. */}}
{{- define "hexhub.container" }}
          image: {{ include "hexhub.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          envFrom:
            - configMapRef: {name: {{ .Values.name }}}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
{{- if .node }}
              value: {{ .node }}
{{- else }}
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
{{- end }}
            - name: CLUSTER_ADVERTISE
              value: "$(NODE_NAME).{{ .pods.name }}-peers.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain | default "cluster.local" }}"
            - {name: DATA_DIR, value: /data}
            - {name: SECRET_KEY_BASE_FILE, value: /run/secrets/hexhub/secret_key_base}
{{- range $name, $value := .pods.environment }}
            - {name: {{ $name }}, value: {{ include "hexhub.setting" (list $name $value) | quote }}}
{{- end }}
{{- if .Values.hub }}
            - {name: HEXHUB_APPLY, value: /etc/hexhub}
            - {name: HEXHUB_APPLY_SHARED, value: "true"}
{{- end }}
{{- range $name, $value := .Values.secrets.settings }}
            - name: {{ $name }}
              valueFrom: {secretKeyRef: {name: {{ include "hexhub.settingsSecret" $ }}, key: {{ $name }}}}
{{- end }}
          resources:
{{- range $name, $value := .pods.resources }}
            {{ $name }}: { {{- $first := true }}{{ range $kind, $size := $value }}{{ if not $first }}, {{ end }}{{ $kind }}: {{ include "hexhub.text" $size }}{{ $first = false }}{{ end -}} }
{{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /run/secrets/hexhub, readOnly: true}
            - {name: tmp, mountPath: /tmp}
{{- if .Values.hub }}
            - {name: set-up, mountPath: /etc/hexhub, readOnly: true}
{{- end }}
{{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
{{- end }}
{{- end }}

{{/* Every volume except `data`. */}}
{{- define "hexhub.volumes" }}
        - name: secret
{{- $hasFallback := include "hexhub.fallbackRootSecret" . }}
{{- if or $hasFallback (and .Values.secrets.settings (not .Values.secrets.existing)) }}
          projected:
            defaultMode: 0440
            sources:
{{- if $hasFallback }}
              # A later source overrides the keys of an earlier one.
              - secret: {name: {{ include "hexhub.fallbackSecret" . }}, optional: true}
              - secret: {name: {{ include "hexhub.secret" . }}, optional: true}
{{- else }}
              - secret: {name: {{ include "hexhub.secret" . }}}
{{- end }}
{{- if .Values.secrets.settings }}
              - secret: {name: {{ include "hexhub.settingsSecret" . }}}
{{- end }}
{{- else }}
          secret: {secretName: {{ include "hexhub.secret" . }}, defaultMode: 0440}
{{- end }}
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
{{- if .Values.hub }}
        - name: set-up
          configMap: {name: {{ .Values.name }}-set-up}
{{- end }}
{{- range .Values.extraVolumes }}
        - {{ toJson . }}
{{- end }}
{{- end }}
