# Three nodes, an S3 server, Jaeger, Prometheus and Grafana on this machine:
#
#   docker compose -f deploy/compose.yaml up --build
#
# Clients need TLS and authentication. Create the first administrator (the command
# prints the password), and copy ca.crt, which clients use to verify the nodes:
#
#   docker compose -f deploy/compose.yaml exec chronik-1 /chronik user create alice --role admin
#   docker compose -f deploy/compose.yaml cp chronik-1:/secret/ca.crt .
#   curl --cacert ca.crt -u alice -d hello https://localhost:8081/v1/topics/greetings/records
#
# Apply deploy/apply.yaml, or the file or directory in APPLY_PATH. With "--profile apply",
# "up" does that after the start:
#
#   APPLY_PATH="$PWD/resources.yaml" docker compose -f deploy/compose.yaml run --rm apply
#
# The nodes back up to the S3 server. Create a restore point now, and show the state:
#
#   docker compose -f deploy/compose.yaml exec chronik-1 /chronik storage backup
#   docker compose -f deploy/compose.yaml exec chronik-1 /chronik storage status
#
# Each node has two listeners per protocol. Containers in this network use
# chronik-1:8080 and chronik-1:9092, and programs on the host use localhost:8081 and
# localhost:9091. Each listener advertises addresses that its clients can reach.
#
# Traces: http://localhost:16686   metrics: http://localhost:9090   dashboard: http://localhost:3000
#
# These three, and the nodes' health and metrics (port 9100, not published), require
# no authentication. Everything is published on 127.0.0.1 only.
name: chronik

# For trials only. The S3 server's port is not published.
x-s3-key: &s3-key
  AWS_ACCESS_KEY_ID: trial-key-id
  AWS_SECRET_ACCESS_KEY: trial-secret-key

x-node: &node
  image: chronik:local
  # Only the service "secret" builds the image: concurrent builds of one tag conflict.
  pull_policy: never
  restart: unless-stopped
  # Longer than --shutdown-timeout: the node transfers leadership and finishes requests.
  stop_grace_period: 40s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A full backup to an object store keeps compacted topics here until it uploads them.
  tmpfs: ["/tmp:mode=1777"]
  ulimits: {nofile: 65536}
  environment: &environment
    <<: *s3-key
    CHRONIK_OBJECT_STORE: s3://chronik/cluster?endpoint=http://s3:8333&credentials=env
    CHRONIK_PEERS: 1@chronik-1:7070,2@chronik-2:7070,3@chronik-3:7070
    CHRONIK_ALLOWED_HOSTS: chronik-1,chronik-2,chronik-3
    # Inside the containers, commands such as "chronik user" also authenticate with this file.
    CHRONIK_SECRET_FILE: /secret/chronik.secret
    CHRONIK_OPS: 0.0.0.0:9100
    OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  healthcheck:
    test: [CMD, /chronik, health, --server, "http://127.0.0.1:9100"]
  depends_on:
    secret: {condition: service_completed_successfully}
    # Compose stops services in reverse order, and stopping nodes write a last restore point.
    s3: {condition: service_started}

services:
  # Creates the secret file once, as the nodes' user, which could not read a host file
  # with mode 0600. A new volume at /data belongs to that user.
  secret:
    image: chronik:local
    build: {context: .., dockerfile: Dockerfile}
    restart: "no"
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck: {disable: true}
    command: [secret, new, --if-not-exists, /data/chronik.secret]
    volumes: ["secret:/data"]
  chronik-1:
    <<: *node
    hostname: chronik-1
    environment: {<<: *environment, CHRONIK_NODE_ID: 1, OTEL_SERVICE_NAME: chronik-1}
    command: [serve, --peer-advertise, "chronik-1:7070",
              --http, "INTERNAL://0.0.0.0:8080,EXTERNAL://0.0.0.0:8081",
              --http-advertise, "INTERNAL://chronik-1:8080,EXTERNAL://localhost:8081",
              --kafka, "INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9094",
              --kafka-advertise, "INTERNAL://chronik-1:9092,EXTERNAL://localhost:9091"]
    ports: ["127.0.0.1:8081:8081", "127.0.0.1:9091:9094"]
    volumes: ["data-1:/data", "secret:/secret:ro"]
  chronik-2:
    <<: *node
    hostname: chronik-2
    environment: {<<: *environment, CHRONIK_NODE_ID: 2, OTEL_SERVICE_NAME: chronik-2}
    command: [serve, --peer-advertise, "chronik-2:7070",
              --http, "INTERNAL://0.0.0.0:8080,EXTERNAL://0.0.0.0:8081",
              --http-advertise, "INTERNAL://chronik-2:8080,EXTERNAL://localhost:8082",
              --kafka, "INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9094",
              --kafka-advertise, "INTERNAL://chronik-2:9092,EXTERNAL://localhost:9092"]
    ports: ["127.0.0.1:8082:8081", "127.0.0.1:9092:9094"]
    volumes: ["data-2:/data", "secret:/secret:ro"]
  chronik-3:
    <<: *node
    hostname: chronik-3
    environment: {<<: *environment, CHRONIK_NODE_ID: 3, OTEL_SERVICE_NAME: chronik-3}
    command: [serve, --peer-advertise, "chronik-3:7070",
              --http, "INTERNAL://0.0.0.0:8080,EXTERNAL://0.0.0.0:8081",
              --http-advertise, "INTERNAL://chronik-3:8080,EXTERNAL://localhost:8083",
              --kafka, "INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9094",
              --kafka-advertise, "INTERNAL://chronik-3:9092,EXTERNAL://localhost:9093"]
    ports: ["127.0.0.1:8083:8081", "127.0.0.1:9093:9094"]
    volumes: ["data-3:/data", "secret:/secret:ro"]
  apply:
    profiles: [apply]
    image: chronik:local
    pull_policy: never
    restart: "no"
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck: {disable: true}
    command: [apply, -f, /apply, --wait, 2m]
    environment:
      CHRONIK_SERVER: chronik-1:8080,chronik-2:8080,chronik-3:8080
      CHRONIK_SECRET_FILE: /secret/chronik.secret
    volumes: ["${APPLY_PATH:-./apply.yaml}:/apply:ro", "secret:/secret:ro"]
    depends_on:
      secret: {condition: service_completed_successfully}
      chronik-1: {condition: service_started}
      chronik-2: {condition: service_started}
      chronik-3: {condition: service_started}

  s3:
    image: chrislusf/seaweedfs:4.18
    restart: unless-stopped
    environment: *s3-key
    # The server has no option to create a bucket.
    entrypoint: [sh, -c]
    command:
      - |
        until echo 's3.bucket.list' | weed shell -master=127.0.0.1:9333 -filer=127.0.0.1:8888 | grep -q chronik; do
          sleep 1
          echo 's3.bucket.create -name chronik' | weed shell -master=127.0.0.1:9333 -filer=127.0.0.1:8888
        done &
        exec weed server -s3 -dir=/data -ip=127.0.0.1 -s3.ip.bind=0.0.0.0 -s3.port.iceberg=0 -master.peers=none \
          -master.volumeSizeLimitMB=256 -volume.max=0 -volume.preStopSeconds=0
    volumes: ["s3:/data"]
  jaeger:
    image: jaegertracing/jaeger:2.13.0
    restart: unless-stopped
    ports: ["127.0.0.1:16686:16686"]
  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    command: [--config.file=/etc/prometheus/compose.yml, --storage.tsdb.path=/prometheus,
              --enable-feature=exemplar-storage]
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./prometheus:/etc/prometheus:ro", "metrics:/prometheus"]
  grafana:
    image: grafana/grafana:12.2.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    ports: ["127.0.0.1:3000:3000"]
    volumes: ["./grafana/provisioning:/etc/grafana/provisioning:ro", "./grafana/chronik.json:/dashboards/chronik.json:ro",
              "grafana:/var/lib/grafana"]

volumes: {secret: {}, data-1: {}, data-2: {}, data-3: {}, s3: {}, metrics: {}, grafana: {}}
