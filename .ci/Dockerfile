# The system that .ci/run expects: Debian 12, whose package names it uses to install the rest.
FROM golang:1.27-bookworm
# Debian 12 has older versions of these. Its package of Maven would add another JDK.
COPY --from=node:26-bookworm /usr/local/ /usr/local/
COPY --from=python:3.15-bookworm /usr/local/ /usr/local/
COPY --from=maven:3.10-eclipse-temurin-25 /opt/java/openjdk /opt/java
COPY --from=maven:3.10-eclipse-temurin-25 /usr/share/maven /opt/maven
ENV JAVA_HOME=/opt/java PATH=/opt/java/bin:/opt/maven/bin:$PATH
# For deploy/tool.
COPY --from=mambaorg/micromamba:2.9.0 /bin/micromamba /usr/local/bin/micromamba
# What .ci/run assumes: ps, the libraries of Python, and the headers that librdkafka uses for TLS and compression.
RUN apt-get update && apt-get install -y --no-install-recommends procps libssl-dev libzstd-dev zlib1g-dev \
	libbz2-1.0 libffi8 liblzma5 libreadline8 libsqlite3-0 && ldconfig
# The checkout belongs to the user of the runner.
RUN git config --system safe.directory /src
WORKDIR /src
