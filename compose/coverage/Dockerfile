# A broker image whose Kafka classes JaCoCo has instrumented, for --coverage. Built by
# harness/provision/derived_images.py.
#
# The jars are instrumented here and not while they load, so that a broker restarts as quickly as usual.
ARG TOOLS
ARG BROKER

FROM ${TOOLS} AS jacoco
# Behind a TLS-inspecting proxy, Maven needs the host's CA certificates.
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
WORKDIR /build
RUN for artifact in agent:0.8.16:jar:runtime cli:0.8.16:jar:nodeps; do \
        MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" mvn --batch-mode --no-transfer-progress dependency:copy \
            -Dartifact=org.jacoco:org.jacoco.$artifact -DoutputDirectory=. -Dmdep.stripVersion || exit 1; \
    done
COPY Snapshots.java ./
RUN javac -cp org.jacoco.agent-runtime.jar -d own Snapshots.java \
 && echo output=none >own/jacoco-agent.properties \
 && echo 'Premain-Class: kafkachaos.Snapshots' >manifest.txt \
 && jar --create --file snapshots.jar --manifest manifest.txt -C own .

FROM ${BROKER} AS broker

FROM jacoco AS instrumented
COPY --from=broker /opt/kafka/libs libs
COPY instrument ./
RUN ./instrument

FROM ${BROKER}
COPY --from=instrumented /build/out /opt/kafka
# An archive is valid only for its exact class path.
RUN rm /opt/kafka/*.jsa && /opt/kafka-chaos/write-archives
