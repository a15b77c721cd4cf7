# A Kafka broker of any version on Maven Central. Built by harness/provision/images.py.
#
# Layers are ordered by how often they change. All versions share the base and Java layers, so another
# version adds only its jars and class-data archive. No BuildKit features: the classic builder must work.
ARG JAVA
ARG TOOLS

FROM ${TOOLS} AS jars
# Behind a TLS-inspecting proxy, Maven needs the host's CA certificates.
# They are not copied to the final stage.
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
WORKDIR /build
COPY versions.sh write-pom ./
ARG KAFKA_VERSION
RUN ./write-pom "${KAFKA_VERSION}" >pom.xml \
 && MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
    mvn --batch-mode --no-transfer-progress dependency:copy-dependencies -DoutputDirectory=/jars -DincludeScope=runtime

FROM ${JAVA}
COPY --from=jars /jars /opt/kafka/libs
COPY supervisor broker versions.sh write-archives log4j2.properties log4j.properties /opt/kafka-chaos/
ARG KAFKA_VERSION
ENV KC_KAFKA_VERSION=${KAFKA_VERSION}
RUN /opt/kafka-chaos/write-archives
VOLUME /var/lib/kafka/data
LABEL kafka-chaos=1 kafka-chaos.kafka=${KAFKA_VERSION}
ENTRYPOINT ["/opt/kafka-chaos/supervisor"]
