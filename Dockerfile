# One static binary and nothing else: no shell, no libraries, no root.
#
#   docker build -t chronik .
#   docker run --name chronik -p 8080:8080 -p 9092:9092 -v chronik:/data chronik
#   docker exec chronik /chronik user create alice --role admin --secret-file /data/chronik.secret
#   docker cp chronik:/data/ca.crt .
#   curl --cacert ca.crt -u alice https://localhost:8080/v1/topics
#
# Clients must authenticate. The first start creates the secret file on the volume.

# "make version" writes this default. "make image" also passes the commit.
ARG VERSION=0.6.0
ARG COMMIT=unknown

# Go cross-compiles, so an image for another processor needs no emulator.
# Docker's legacy builder needs the default. In the FROM line, podman 4.3 would take the default and reject it.
ARG COMPILE_ON=${BUILDPLATFORM:-linux}
FROM --platform=$COMPILE_ON golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
ARG COMMIT
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=${TARGETARCH} go build -trimpath -buildvcs=false \
	-ldflags "-s -w -X main.version=${VERSION} -X 'main.commit=${COMMIT}'" -o /out/rootfs/chronik ./server/chronik \
	&& mkdir -p /out/rootfs/data /out/rootfs/tmp /out/rootfs/etc/ssl/certs \
	&& cp /etc/ssl/certs/ca-certificates.crt /out/rootfs/etc/ssl/certs/

FROM scratch
ARG VERSION
ARG COMMIT
LABEL org.opencontainers.image.title="Chronik" \
	org.opencontainers.image.description="A durable, replicated log service with an HTTP API and a Kafka listener" \
	org.opencontainers.image.licenses="Apache-2.0" \
	org.opencontainers.image.version="${VERSION}" \
	org.opencontainers.image.revision="${COMMIT}"
COPY --from=build --chown=65532:65532 /out/rootfs/ /
USER 65532:65532
ENV CHRONIK_DATA_DIR=/data \
	CHRONIK_HTTP=0.0.0.0:8080 \
	CHRONIK_KAFKA=0.0.0.0:9092 \
	CHRONIK_PEER=0.0.0.0:7070
VOLUME /data
EXPOSE 8080 9092 7070
HEALTHCHECK --interval=5s --timeout=4s --start-period=30s --retries=3 CMD ["/chronik", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/chronik"]
# Variables and a configuration file override these defaults, and arguments to "docker run"
# replace them. "serve --insecure" gives full access to any client that can reach the ports.
# CHRONIK_INSECURE=true alone allows plaintext, but keeps the secret file and so authentication.
CMD ["serve", "--default", "secret-file=/data/chronik.secret", "--default", "http-advertise=127.0.0.1:8080", "--default", "kafka-advertise=127.0.0.1:9092"]
