# Pods listen on all addresses of their network, and until there are accounts
# whoever reaches them may do anything: this has to be set to true to install.
insecure: false

image:
  repository: chronik
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# Nodes of the cluster. It is founded by 3; a larger number joins. Before a
# smaller one: "chronik cluster drain N --replicas --wait", afterwards
# "chronik cluster remove N".
replicas: 3

# The founders. Never changed after the first start.
founders: 3

# More flags of "chronik serve", as CHRONIK_* variables.
env: {}
#  CHRONIK_DEFAULT_PARTITIONS: "3"
#  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318

# Names under which clients reach the HTTP API, besides the chart's own.
allowedHosts: []

storage:
  size: 20Gi
  className: ""  # default: the cluster's

resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}

# How long requests may take to finish after SIGTERM, in seconds.
shutdownTimeout: 30

service:
  type: ClusterIP
  http: 8080
  kafka: 9092

podDisruptionBudget:
  maxUnavailable: 1

# Spread over nodes: "required" or "preferred".
antiAffinity: preferred

clusterDomain: cluster.local

podAnnotations: {}
nodeSelector: {}
tolerations: []
