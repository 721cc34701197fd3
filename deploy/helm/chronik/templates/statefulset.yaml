{{- include "chronik.defaults" . -}}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
{{- fail "enabled is false, but only a parent chart can disable this one. Add \"condition: chronik.enabled\" to the dependency in its Chart.yaml" }}
{{- end }}
{{- if not (or .Values.insecure .Values.secretName) }}
{{- fail "No secret file is configured. Use --set secretName=NAME to name the Secret that contains it (values.yaml shows how to create one), or --set insecure=true to give full access to any client that can reach the pods" }}
{{- end }}
{{- if and .Release.IsInstall (lt (int .Values.replicas) (int .Values.founders)) }}
{{- fail "The first installation needs at least as many replicas as founders, because the founders wait for each other. Raise replicas or lower founders" }}
{{- end }}
{{- include "chronik.checkRacks" . }}
{{- include "chronik.checkLabels" (list "podLabels" .Values.podLabels (set (include "chronik.labels" . | fromYaml) "chronik/set" "")) }}
{{- include "chronik.checkInstalled" . }}
{{- $clusterId := .Values.clusterId | default "" | trim }}
{{- /* Pods are numbered from 1: the number is the node id. Additional nodes form a second set and join the cluster. */}}
{{- $root := . }}
{{- $founding := min (int .Values.replicas) (int .Values.founders) }}
{{- $joining := sub (int .Values.replicas) $founding }}
{{- $name := include "chronik.name" . }}
{{- $sets := list (dict "name" $name "start" 1 "replicas" $founding) }}
{{- if gt $joining 0 }}
{{- $sets = append $sets (dict "name" (printf "%s-more" $name) "start" (add1 (int .Values.founders)) "replicas" $joining "join" true) }}
{{- end }}
{{- range $sets }}
{{- /*
The pods of a set share one template, so each listed rack becomes an annotation with a configuration file, and a pod
mounts the file that is named after its node ID. Unlike a ConfigMap, a changed annotation restarts the pods.
*/}}
{{- $rackFiles := dict }}
{{- if $root.Values.racks.list }}
{{- range $id := untilStep (int .start) (int (add .start .replicas)) 1 }}
{{- $_ := set $rackFiles (printf "chronik/rack-%d" $id) (printf "rack: %s" (index $root.Values.racks.list (sub $id 1) | toJson)) }}
{{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .name }}
  labels: {{- include "chronik.labels" $root | nindent 4 }}
  annotations:
    chronik/chart-path: {{ include "chronik.chartPath" $root | quote }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .replicas }}
  ordinals: {start: {{ .start }}}
  # Founders wait for each other.
  podManagementPolicy: {{ if .join }}OrderedReady{{ else }}Parallel{{ end }}
  updateStrategy: {type: RollingUpdate}
  # Delete would destroy the data of a cluster that is scaled to zero, or of a node that was not drained.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "chronik.selector" $root | nindent 6 }}
      chronik/set: {{ quote .name }}
  template:
    metadata:
      labels:
        {{- include "chronik.labels" $root | nindent 8 }}
        chronik/set: {{ quote .name }}
        {{- with $root.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with merge dict $rackFiles ($root.Values.podAnnotations | default dict) }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: {{ or $root.Values.automountServiceAccountToken $root.Values.serviceAccount.automount false }}
      {{- include "chronik.pod" $root | nindent 6 }}
      # Covers the shutdown delay, the transfer of leadership and the requests in flight.
      {{- $hold := ternary (int $root.Values.shutdownHold) 0 (hasKey . "join") }}
      terminationGracePeriodSeconds: {{ add (int $root.Values.shutdownTimeout) (int $root.Values.shutdownDelay) $hold 15 }}
      {{- if ne $root.Values.zoneSpread "none" }}
      # Each set is spread separately, so that the founders, which vote on the metadata, are in different zones.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq $root.Values.zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels:
              {{- include "chronik.selector" $root | nindent 14 }}
              chronik/set: {{ quote .name }}
      {{- end }}
      affinity:
        {{- if $root.Values.racks.fromZone }}
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: topology.kubernetes.io/zone, operator: Exists}]
        {{- end }}
        podAntiAffinity:
          {{- if eq $root.Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "chronik.selector" $root | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "chronik.selector" $root | nindent 20 }}
          {{- end }}
      containers:
        - name: chronik
          {{- include "chronik.container" $root | nindent 10 }}
          args:
            - serve
            {{- if $root.Values.insecure }}
            - --insecure
            {{- end }}
            {{- if $root.Values.secretName }}
            - --secret-file=/secret/chronik.secret
            {{- end }}
            {{- if $root.Values.opsPort }}
            - --ops=0.0.0.0:{{ $root.Values.opsPort }}
            {{- end }}
            - --data-dir=/data
            - --node-id=$(NODE_ID)
            {{- if $root.Values.racks.fromZone }}
            # If Kubernetes did not copy the label, the value is empty and the node refuses to start.
            - --rack=$(ZONE)
            {{- else if $rackFiles }}
            - --config=/rack.yaml
            {{- end }}
            {{- with $root.Values.external }}
            {{- if .domain }}
            - --http=INTERNAL://0.0.0.0:8080,EXTERNAL://0.0.0.0:{{ .http }}
            - --kafka=INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:{{ .kafka }}
            - --http-advertise=INTERNAL://$(POD_NAME).{{ include "chronik.domain" $root }}:8080,EXTERNAL://$(POD_NAME).{{ .domain }}:{{ .http }}
            - --kafka-advertise=INTERNAL://$(POD_NAME).{{ include "chronik.domain" $root }}:9092,EXTERNAL://$(POD_NAME).{{ .domain }}:{{ .kafka }}
            {{- else }}
            - --http=0.0.0.0:8080
            - --kafka=0.0.0.0:9092
            - --http-advertise=$(POD_NAME).{{ include "chronik.domain" $root }}:8080
            - --kafka-advertise=$(POD_NAME).{{ include "chronik.domain" $root }}:9092
            {{- end }}
            {{- end }}
            - --peer=0.0.0.0:7070
            - --peer-advertise=$(POD_NAME).{{ include "chronik.domain" $root }}:7070
            {{- if .join }}
            - --join={{ $name }}-1.{{ include "chronik.domain" $root }}:7070
            {{- else if and $clusterId (eq (int $root.Values.founders) 1) (gt $joining 0) }}
            # With an empty volume, the only founder needs another node to find its cluster.
            - --join={{ $name }}-more-2.{{ include "chronik.domain" $root }}:7070
            {{- else }}
            - --peers={{ include "chronik.peers" $root }}
            {{- end }}
            {{- with $clusterId }}
            - --cluster-id={{ . }}
            {{- end }}
            - --allowed-hosts={{ include "chronik.hosts" $root }}
            {{- with $root.Values.pushAllow }}
            - {{ printf "--push-allow=%s" (join "," .) | quote }}
            {{- end }}
            {{- with $root.Values.mirrorAllow }}
            - {{ printf "--mirror-allow=%s" (join "," .) | quote }}
            {{- end }}
            - --shutdown-timeout={{ $root.Values.shutdownTimeout }}s
            - --shutdown-delay={{ $root.Values.shutdownDelay }}s
            {{- if .join }}
            # An upgrade restarts both sets at the same time, one pod of each: this one waits until the founders are done.
            - --shutdown-hold={{ $root.Values.shutdownHold }}s
            {{- end }}
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- if $root.Values.racks.fromZone }}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if not (hasKey ($root.Values.env | default dict) "CHRONIK_REJOIN") }}
            # A scale-down keeps the claim, so the next scale-up starts a removed node on its old data.
            - {name: CHRONIK_REJOIN, value: "true"}
            {{- end }}
            {{- range $key, $value := $root.Values.env }}
            - {name: {{ quote $key }}, value: {{ $value | quote }}}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: kafka, containerPort: 9092}
            {{- if $root.Values.external.domain }}
            - {name: http-external, containerPort: {{ $root.Values.external.http }}}
            - {name: kafka-external, containerPort: {{ $root.Values.external.kafka }}}
            {{- end }}
            - {name: peer, containerPort: 7070}
            {{- if $root.Values.opsPort }}
            - {name: ops, containerPort: {{ $root.Values.opsPort }}}
            {{- end }}
          {{- $health := ternary "ops" "http" (gt (int $root.Values.opsPort) 0) }}
          # Health checks need neither TLS nor authentication. The probes set Host because the kubelet would send the pod's address.
          startupProbe:
            httpGet: {path: /livez, port: {{ $health }}, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /livez, port: {{ $health }}, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A restarted node is ready once it has caught up. Only then is the next pod restarted.
          readinessProbe:
            httpGet: {path: /readyz, port: {{ $health }}, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          {{- with $root.Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $rackFiles }}
            - {name: racks, mountPath: /rack.yaml, subPathExpr: $(NODE_ID), readOnly: true}
            {{- end }}
            {{- if $root.Values.secretName }}
            # A whole directory: Kubernetes updates it when the Secret changes, and nodes reload it.
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- end }}
            {{- range $i, $secret := $root.Values.extraSecrets }}
            - {name: extra-{{ $i }}, mountPath: /secrets/{{ $secret }}, readOnly: true}
            {{- end }}
      {{- if or $root.Values.secretName $root.Values.extraSecrets $rackFiles }}
      volumes:
        {{- if $rackFiles }}
        - name: racks
          downwardAPI:
            items:
              {{- range $annotation, $_ := $rackFiles }}
              - {path: {{ trimPrefix "chronik/rack-" $annotation | quote }}, fieldRef: {fieldPath: "metadata.annotations['{{ $annotation }}']"}}
              {{- end }}
        {{- end }}
        # Nodes reject world-readable keys and secrets, which is the default mode.
        {{- with $root.Values.secretName }}
        - {name: secret, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- range $i, $secret := $root.Values.extraSecrets }}
        - {name: extra-{{ $i }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $root.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ $root.Values.storage.size }}}}
{{- end }}
