# The name of a Secret in this namespace that contains the cluster's secret file, which
# enables TLS and authentication:
#
#   chronik secret new chronik.secret
#   kubectl create secret generic chronik --from-file=chronik.secret
#
# The chart does not generate the file, because each rendering would produce a different one.
secretName: ""

# Accept plaintext connections. Without secretName, any client that can reach the pods has
# full access. With secretName, an open cluster stays open until "chronik security enforce".
# After that, this value only permits plaintext, for a network that provides its own TLS.
insecure: false

# The name of the StatefulSet and the client Service, and the value of the label
# app.kubernetes.io/instance. It cannot be changed after the installation.
fullnameOverride: ""  # default: the release's name

image:
  repository: chronik
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes. Nodes beyond "founders" join the running cluster. To scale down, run
# "chronik cluster drain N --replicas --wait" for the highest node ID, lower this value,
# and run "chronik cluster remove N". Its claim is kept, and a later scale-up reuses it.
replicas: 3

# The number of nodes that form the initial cluster. It cannot be changed after the installation.
founders: 3

# The ID of the running cluster, from "chronik cluster id". Leave it empty for the first
# installation, and then set it. Pods with empty volumes then rejoin this cluster, and never
# create a new, empty one.
clusterId: ""

# Additional flags of "chronik serve", as CHRONIK_* variables.
env: {}
#  CHRONIK_DEFAULT_PARTITIONS: "3"
#  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318

# Secrets in this namespace to mount, each at /secrets/NAME: custom certificates, CA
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

# The pods' service account, such as one with a cloud identity for the object store.
serviceAccount:
  create: false
  name: ""  # default: the StatefulSet's name with "create", otherwise the namespace's default account
  annotations: {}
  automount: false  # the same as automountServiceAccountToken

# Mount the token of the pods' service account and the cluster's CA
# certificate at /var/run/secrets/kubernetes.io/serviceaccount. Nodes need them only to
# accept other pods' service account tokens: see docs/operations/IDENTITY-PROVIDERS.md.
automountServiceAccountToken: false

# Host names that clients use for the HTTP API, in addition to the chart's Service names.
allowedHosts: []

# Destinations that queues may push webhooks to, such as billing.shop.svc:8080 or
# "*.example.com:443". Push delivery is off while the list is empty: see docs/guides/WEBHOOKS.md.
pushAllow: []

# Brokers and schema registries that mirrors may connect to, such as kafka1:9092 or 10.0.0.0/8,
# including the addresses that the brokers advertise. Mirroring is off while the list is empty:
# see docs/operations/MIRRORING.md.
mirrorAllow: []

# To raise the size later, see docs/operations/KUBERNETES.md#expand-the-volumes.
storage:
  size: 20Gi
  className: ""  # default: the cluster's

resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 2Gi}

# How long requests may take to finish after SIGTERM, in seconds.
shutdownTimeout: 30

# How long a node keeps serving after SIGTERM before it starts to shut down, in seconds,
# so that load balancers and proxies can stop sending requests to it.
shutdownDelay: 5

# With more replicas than founders: how long an additional node keeps running after SIGTERM
# while an upgrade restarts the founders, in seconds.
shutdownHold: 900

# A separate port for health checks and metrics, such as 9100, that requires no
# authentication. With 0, they are served on the HTTP port.
opsPort: 0

service:
  type: ClusterIP
  http: 8080
  kafka: 9092
  annotations: {}

# For clients outside Kubernetes. With a domain, each node gets a second listener and its
# own LoadBalancer, and advertises POD.DOMAIN, such as chronik-1.logs.example.com. These
# names must resolve to the load balancers. external-dns reads them from the Services.
external:
  domain: ""
  http: 8081
  kafka: 9094
  annotations: {}

podDisruptionBudget:
  maxUnavailable: 1

# Spread the pods across Kubernetes nodes: "required" or "preferred".
antiAffinity: preferred

# Spread the pods evenly across the values of the Kubernetes nodes' label
# topology.kubernetes.io/zone: "required", "preferred" or "none". With "required", a pod
# stays Pending if its zone has no room, or if existing volumes are in too few zones.
zoneSpread: preferred

# Give each node a rack, so that a partition's replicas are placed in different racks
# (see docs/operations/RACKS.md). Set at most one of these values.
racks:
  # Use the zone of the pod's Kubernetes node. Requires Kubernetes 1.35 or later.
  fromZone: false
  # The racks of nodes 1, 2, 3 and so on, such as [eu-1a, eu-1b, eu-1c]. This does not
  # affect scheduling: each pod must be tied to its rack by a zonal or local volume.
  list: []

clusterDomain: cluster.local

podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []

# Run "chronik apply" in a Job after each installation and upgrade: see docs/guides/APPLY.md.
apply:
  # The file as one string, as from --set-file apply.file=resources.yaml.
  file: ""
  # Instead of "file": a ConfigMap in this namespace with .yaml or .json files.
  configMap: ""
  # Secrets to mount, each at /secrets/NAME, for password_file.
  secrets: []
  # Sources of variables for password_env, such as [{secretRef: {name: passwords}}].
  envFrom: []
  # The command's --prune and --allow-data-loss.
  prune: false
  allowDataLoss: false
  # How long the Job may run, with all retries, in seconds. Keep it below Helm's --timeout, which defaults to 300.
  timeout: 280
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  podLabels: {}
  podAnnotations: {}
