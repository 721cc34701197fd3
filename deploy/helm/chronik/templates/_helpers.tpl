{{- define "chronik.name" -}}
{{- .Values.fullnameOverride | default (.Release.Name | trunc 50 | trimSuffix "-") -}}
{{- end -}}

{{- /* The override also tells apart two clusters of one parent chart. */ -}}
{{- define "chronik.selector" -}}
app.kubernetes.io/name: chronik
app.kubernetes.io/instance: {{ .Values.fullnameOverride | default .Release.Name | quote }}
{{- end -}}

{{- define "chronik.labels" -}}
{{ include "chronik.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{- /* Takes the name of a value, the labels in it, and the chart's own labels. */ -}}
{{- define "chronik.checkLabels" -}}
{{- range $key, $_ := index . 1 -}}
{{- if hasKey (last $) $key -}}
{{- fail (printf "The chart sets the label %s itself. Remove it from %s" $key (first $)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "chronik.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (.Values.serviceAccount.create | default false | ternary (include "chronik.name" .) "") -}}
{{- end -}}

{{- /* The fields that all pods of the chart share. */ -}}
{{- define "chronik.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with include "chronik.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "chronik.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "chronik.domain" -}}
{{ include "chronik.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "chronik.peers" -}}
{{- $peers := list -}}
{{- range $i := until (int .Values.founders) -}}
{{- $peers = append $peers (printf "%d@%s-%d.%s:7070" (add1 $i) (include "chronik.name" $) (add1 $i) (include "chronik.domain" $)) -}}
{{- end -}}
{{- join "," $peers -}}
{{- end -}}

{{- define "chronik.hosts" -}}
{{- $name := include "chronik.name" . -}}
{{- $hosts := list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) (printf "%s.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain) -}}
{{- join "," (concat $hosts .Values.allowedHosts) -}}
{{- end -}}

{{- /* Rejects values with which a node would start without the rack that was requested. */ -}}
{{- define "chronik.checkRacks" -}}
{{- $racks := .Values.racks -}}
{{- $env := .Values.env | default dict -}}
{{- if and $racks.fromZone $racks.list -}}
{{- fail "racks.fromZone and racks.list are both set. Set only one of them" -}}
{{- end -}}
{{- if and (or $racks.fromZone $racks.list) (hasKey $env "CHRONIK_RACK") -}}
{{- fail "env.CHRONIK_RACK gives all nodes the same rack, which conflicts with racks. Remove it from env" -}}
{{- end -}}
{{- if and $racks.fromZone (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) -}}
{{- fail (printf "racks.fromZone requires Kubernetes 1.35 or later, which copies a node's zone label to its pods, but the version is %s. Use racks.list instead" .Capabilities.KubeVersion.Version) -}}
{{- end -}}
{{- if and $racks.list (lt (len $racks.list) (int .Values.replicas)) -}}
{{- fail (printf "racks.list has %d rack(s) for %d replicas. List one for each node, in the order of the node IDs" (len $racks.list) (int .Values.replicas)) -}}
{{- end -}}
{{- if and $racks.list (hasKey $env "CHRONIK_CONFIG") -}}
{{- fail "racks.list passes the rack in a configuration file, so env.CHRONIK_CONFIG would be ignored. Move that file's settings to env" -}}
{{- end -}}
{{- end -}}

{{- /*
"helm upgrade --reuse-values" replaces values.yaml with that of the installed chart.
This fills in the values that an earlier chart lacks; "default" would also replace an explicit 0.
*/ -}}
{{- define "chronik.defaults" -}}
{{- include "chronik.setMissing" (list .Values (dict "shutdownDelay" 5 "shutdownHold" 900 "external" dict "zoneSpread" "preferred" "racks" dict "serviceAccount" dict "apply" dict)) -}}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "512Mi") -}}
{{- include "chronik.setMissing" (list .Values.apply (dict "timeout" 280 "resources" $resources)) -}}
{{- include "chronik.setMissing" (list .Values.external (dict "http" 8081 "kafka" 9094)) -}}
{{- end -}}

{{- define "chronik.setMissing" -}}
{{- $values := first . -}}
{{- range $key, $default := last . -}}
{{- if not (hasKey $values $key) }}{{ $_ := set $values $key $default }}{{ end -}}
{{- end -}}
{{- end -}}
