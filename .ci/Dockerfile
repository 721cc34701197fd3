# The system that .ci/run expects: Debian 12, whose package names it uses to install the rest.
FROM golang:1.26-bookworm
# Debian 12 has Node.js 18, and the TypeScript client needs 20.
COPY --from=node:20-bookworm /usr/local/ /usr/local/
# For deploy/tool.
COPY --from=mambaorg/micromamba:2.9.0 /bin/micromamba /usr/local/bin/micromamba
# What .ci/run assumes: ps, and the headers that librdkafka uses for TLS and compression.
RUN apt-get update && apt-get install -y --no-install-recommends procps libssl-dev libzstd-dev zlib1g-dev
# The checkout belongs to the user of the runner.
RUN git config --system safe.directory /src
WORKDIR /src
