{{- include "chronik.defaults" . -}}
# DNS names for the nodes, published before they are ready because the founders wait for each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "chronik.name" . }}-nodes
  labels: {{- include "chronik.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 8080, targetPort: http}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: peer, port: 7070, targetPort: peer}
---
# For clients: routes to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "chronik.name" . | quote }}
  labels: {{- include "chronik.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "chronik.selector" . | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.http }}, targetPort: http}
    - {name: kafka, port: {{ .Values.service.kafka }}, targetPort: kafka}
{{- if .Values.external.domain }}
{{- range $i := until (int .Values.replicas) }}
{{- $id := add1 $i }}
{{- $set := ternary (include "chronik.name" $) (printf "%s-more" (include "chronik.name" $)) (le (int $id) (int $.Values.founders)) }}
---
# For clients outside Kubernetes: routes to one node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $set }}-{{ $id }}-external
  labels: {{- include "chronik.labels" $ | nindent 4 }}
  annotations:
    external-dns.alpha.kubernetes.io/hostname: {{ $set }}-{{ $id }}.{{ $.Values.external.domain }}
    {{- with $.Values.external.annotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  type: LoadBalancer
  # A node that is not ready can still lead partitions, and Kafka clients must reach each leader.
  publishNotReadyAddresses: true
  selector:
    {{- include "chronik.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $set }}-{{ $id }}
  ports:
    - {name: http, port: {{ $.Values.external.http }}, targetPort: http-external}
    - {name: kafka, port: {{ $.Values.external.kafka }}, targetPort: kafka-external}
{{- end }}
{{- end }}
