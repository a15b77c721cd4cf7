# The fault agent (see README.md). Built by harness/provision/images.py.
ARG TOOLS

FROM ${TOOLS} AS jars
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
RUN MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
    mvn --batch-mode --no-transfer-progress dependency:copy -Dartifact=org.jboss.byteman:byteman:4.0.25 \
        -DoutputDirectory=/build -Dmdep.stripVersion \
 && echo "8739e25888ec1a79e81fc193889546933c2d22beb84a421b2151397981c63898  /build/byteman.jar" | sha256sum --check
WORKDIR /build
COPY gcstorm/ gcstorm/
COPY mbeans/ mbeans/
COPY scratch/ scratch/
COPY replicas/ replicas/
# For Java 8, so that they can be loaded into any broker's JVM.
RUN for agent in gcstorm mbeans scratch replicas; do \
        javac -J-XX:TieredStopAtLevel=1 -Xlint:-options --release 8 -d $agent/classes $agent/*.java \
     && jar --create --file $agent.jar --manifest $agent/manifest.txt -C $agent/classes . || exit 1; \
    done
COPY failpoints/ failpoints/
RUN javac -J-XX:TieredStopAtLevel=1 -Xlint:-options --release 8 -cp byteman.jar -d failpoints/classes failpoints/*.java \
 && jar --create --file failpoints.jar --manifest failpoints/manifest.txt -C failpoints/classes .

FROM ${TOOLS}
RUN install -D -t /opt/kafka-chaos/faketime /usr/lib/*/faketime/libfaketimeMT.so.1
COPY faketime/java /opt/kafka-chaos/faketime/
COPY --from=jars /build/gcstorm.jar /build/mbeans.jar /build/scratch.jar /build/failpoints.jar /build/byteman.jar /opt/kafka-chaos/
COPY --from=jars /build/replicas.jar /opt/kafka-chaos/replicas/
COPY supervisor /opt/kafka-chaos/kafka-chaos-supervisor/
COPY agent.py /opt/kafka-chaos/
COPY fault_agent/ /opt/kafka-chaos/fault_agent/
COPY gateway/ /opt/kafka-chaos/harness/gateway/
COPY kafka-messages.json /opt/kafka-chaos/
RUN python3 -m compileall -q /opt/kafka-chaos/fault_agent /opt/kafka-chaos/harness \
 && ln -s /opt/kafka-chaos/agent.py /usr/local/bin/agent.py
LABEL kafka-chaos=1
ENTRYPOINT ["/opt/kafka-chaos/agent.py"]
CMD ["watch"]
