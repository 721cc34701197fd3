{{- include "chronik.defaults" . -}}
{{- $apply := .Values.apply }}
{{- $name := printf "%s-apply" (include "chronik.name" .) }}
{{- if and $apply.file $apply.configMap }}
{{- fail "apply.file and apply.configMap are both set. Set only one of them" }}
{{- end }}
{{- /* With another name label, the Services, the disruption budget and the anti-affinity do not select the Job's pods. */}}
{{- $labels := set (include "chronik.labels" . | fromYaml) "app.kubernetes.io/name" "chronik-apply" }}
{{- /* The Job mounts this key, so it never reads another revision's file, and cannot start a pod once its own is replaced. */}}
{{- $key := list $apply.file (not $apply.prune) (not $apply.allowDataLoss) | toJson | sha256sum | trunc 16 }}
{{- if $apply.file }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
data:
  {{ quote $key }}: {{ quote $apply.file }}
{{- end }}
{{- if or $apply.file $apply.configMap }}
{{- include "chronik.checkLabels" (list "apply.podLabels" $apply.podLabels $labels) }}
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
  # The nodes may reject a valid file until an upgrade has restarted them, so only the deadline limits the retries.
  backoffLimit: 1000
  activeDeadlineSeconds: {{ int $apply.timeout }}
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {containerName: check, operator: In, values: [1, 2]}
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
        {{- /* An invalid file fails both containers. "check" is no init container, because Helm does not show the logs of those. */}}
        {{- range $container := list "apply" "check" }}
        - name: {{ $container }}
          {{- include "chronik.container" $ | nindent 10 }}
          args:
            {{- if eq $container "check" }}
            - __check-files
            - /apply
            {{- else }}
            - apply
            - -f
            - /apply
            - --wait={{ max 1 (div (int $apply.timeout) 3) }}s
            - --server={{ include "chronik.name" $ }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:{{ $.Values.service.http }}
            {{- if $.Values.secretName }}
            - --secret-file=/secret/chronik.secret
            {{- end }}
            {{- if $apply.prune }}
            - --prune
            {{- end }}
            {{- if $apply.allowDataLoss }}
            - --allow-data-loss
            {{- end }}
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
            {{- if $.Values.secretName }}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- end }}
            {{- range $i, $secret := $apply.secrets }}
            - {name: extra-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true}
            {{- end }}
        {{- end }}
      volumes:
        - name: apply
          configMap:
            name: {{ $apply.configMap | default $name | quote }}
            {{- if $apply.file }}
            items: [{key: {{ quote $key }}, path: apply.yaml}]
            {{- end }}
        {{- with .Values.secretName }}
        - {name: secret, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- range $i, $secret := $apply.secrets }}
        - {name: extra-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
        {{- end }}
{{- end }}
