{{- include "chronik.defaults" . -}}
{{- $apply := .Values.apply }}
{{- $name := printf "%s-apply" (include "chronik.name" .) }}
{{- if and $apply.file $apply.configMap }}
{{- fail "apply.file and apply.configMap are both set. Set only one of them" }}
{{- end }}
{{- if $apply.file }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
data:
  apply.yaml: {{ quote $apply.file }}
{{- end }}
{{- if or $apply.file $apply.configMap }}
{{- /* With another name label, the Services, the disruption budget and the anti-affinity do not select the Job's pods. */}}
{{- $labels := set (include "chronik.labels" . | fromYaml) "app.kubernetes.io/name" "chronik-apply" }}
{{- include "chronik.checkLabels" (list "apply.podLabels" $apply.podLabels $labels) }}
{{- $attempts := 3 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    # The last Job stays, for its log.
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A restart of the nodes can interrupt an attempt.
  backoffLimit: {{ sub $attempts 1 }}
  # Also fails a Job whose pod never starts, as with a missing Secret.
  activeDeadlineSeconds: {{ add (mul $attempts (int $apply.wait)) 600 }}
  template:
    metadata:
      labels: {{- merge dict $labels ($apply.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $apply.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "chronik.pod" . | nindent 6 }}
      containers:
        - name: apply
          {{- include "chronik.container" . | nindent 10 }}
          args:
            - apply
            - -f
            - /apply
            - --wait={{ int $apply.wait }}s
            - --server={{ include "chronik.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.http }}
            {{- if .Values.secretName }}
            - --secret-file=/secret/chronik.secret
            {{- end }}
            {{- if $apply.prune }}
            - --prune
            {{- end }}
            {{- if $apply.allowDataLoss }}
            - --allow-data-loss
            {{- end }}
          {{- with $apply.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $apply.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: apply, mountPath: /apply, readOnly: true}
            {{- if .Values.secretName }}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- end }}
            {{- range $i, $secret := $apply.secrets }}
            - {name: extra-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true}
            {{- end }}
      volumes:
        - {name: apply, configMap: {name: {{ $apply.configMap | default $name | quote }}}}
        {{- with .Values.secretName }}
        - {name: secret, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- range $i, $secret := $apply.secrets }}
        - {name: extra-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
        {{- end }}
{{- end }}
