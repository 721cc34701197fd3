# The name of a Secret of this namespace that has the cluster's secret file, by which
# clients log in and come by TLS:
#
#   chronik secret new chronik.secret
#   kubectl create secret generic chronik --from-file=chronik.secret
#
# The chart makes none: each rendering would make another one.
secretName: ""

# Serve whoever reaches the pods, in plaintext, too. Without secretName he may do
# everything. With it, a cluster that is open stays so until "chronik security
# enforce"; afterwards it means plaintext alone, for a network that has its own TLS.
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

# Secrets of this namespace to mount, each at /secrets/NAME: custom certificates, CA
# bundles, an OIDC client secret. Refer to their files in env:
#
#   extraSecrets: [chronik-tls, chronik-oidc]
#   env:
#     CHRONIK_TLS_CERT: /secrets/chronik-tls/tls.crt
#     CHRONIK_TLS_KEY: /secrets/chronik-tls/tls.key
#     CHRONIK_OIDC_ISSUER: https://login.example.com
#     CHRONIK_OIDC_AUDIENCE: chronik
#     CHRONIK_OIDC_CLIENT_SECRET_FILE: /secrets/chronik-oidc/client-secret
extraSecrets: []

# Mount the token of the namespace's default service account and the cluster's CA
# certificate at /var/run/secrets/kubernetes.io/serviceaccount. Nodes need them only to
# accept other pods' service account tokens: see docs/IDENTITY-PROVIDERS.md.
automountServiceAccountToken: false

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

# How long a node serves after SIGTERM before that, in seconds, until load
# balancers and proxies have noticed that it leaves.
shutdownDelay: 5

# With more replicas than founders: how long, in seconds, one of the others goes
# on after SIGTERM while an upgrade restarts the founders.
shutdownHold: 900

# A port of their own for health and metrics, such as 9100, where Prometheus needs no
# login. 0: they are on the HTTP port.
opsPort: 0

service:
  type: ClusterIP
  http: 8080
  kafka: 9092

# For clients outside of Kubernetes: with a domain, each node gets a second
# listener and a LoadBalancer of its own, and is reached there as
# POD.DOMAIN, such as chronik-1.logs.example.com. The names must lead to the load
# balancers: external-dns reads them from the services.
external:
  domain: ""
  http: 8081
  kafka: 9094
  annotations: {}

podDisruptionBudget:
  maxUnavailable: 1

# Spread over nodes: "required" or "preferred".
antiAffinity: preferred

clusterDomain: cluster.local

podAnnotations: {}
nodeSelector: {}
tolerations: []
