# A broker image plus Kafka's LocalTieredStorage, which is published only with the tests of
# kafka-storage. Built by harness/provision/images.py.
ARG TOOLS
ARG BROKER

FROM ${TOOLS} AS jar
# Behind a TLS-inspecting proxy, Maven needs the host's CA certificates.
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
ARG ARTIFACT
RUN mvn --batch-mode --no-transfer-progress dependency:copy -Dartifact="${ARTIFACT}" -DoutputDirectory=/jar

FROM ${BROKER}
COPY --from=jar /jar /opt/kafka/tiered
