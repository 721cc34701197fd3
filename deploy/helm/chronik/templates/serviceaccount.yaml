{{- include "chronik.defaults" . -}}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "chronik.serviceAccount" . | quote }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- else if .Values.serviceAccount.annotations }}
{{- fail "serviceAccount.annotations has no effect on an existing service account. Set serviceAccount.create=true, or annotate that account yourself" }}
{{- end }}
