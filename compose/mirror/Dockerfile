# The jars of one release of MirrorMaker 2, which the harness copies out and runs on its own machine.
# Built by harness/provision/derived_images.py, which adds the recipe of the broker image.
ARG TOOLS

FROM ${TOOLS}
# Behind a TLS-inspecting proxy, Maven needs the host's CA certificates.
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
WORKDIR /build
COPY broker/versions.sh broker/write-pom ./
ARG KAFKA_VERSION
RUN ./write-pom "${KAFKA_VERSION}" \
    | sed -e 's/>kafka_[0-9.]*</>connect-mirror</' -e 's/>kafka-tools</>connect-runtime</' >pom.xml \
 && MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
    mvn --batch-mode --no-transfer-progress dependency:copy-dependencies -DoutputDirectory=/jars -DincludeScope=runtime \
 && rm -rf /root/.m2
COPY log4j.properties log4j2.properties /jars/
