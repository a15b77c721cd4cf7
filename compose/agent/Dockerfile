# The fault agent (see README.md). Built by harness/machine/images.py.
ARG BASE

FROM ${BASE} AS byteman
# Identical to the lines in ../broker/Dockerfile, so both images share layers.
RUN apt-get update -q && apt-get install -y -q --no-install-recommends openjdk-17-jre-headless && rm -rf /var/lib/apt/lists/*
RUN apt-get update -q && apt-get install -y -q --no-install-recommends maven && rm -rf /var/lib/apt/lists/*
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
RUN mvn --batch-mode --no-transfer-progress dependency:copy -Dartifact=org.jboss.byteman:byteman:4.0.25 \
        -DoutputDirectory=/build -Dmdep.stripVersion \
 && echo "8739e25888ec1a79e81fc193889546933c2d22beb84a421b2151397981c63898  /build/byteman.jar" | sha256sum --check

FROM ${BASE} AS storm
# Identical to the lines in the final stage, so both stages share layers.
RUN apt-get update -q && apt-get install -y -q --no-install-recommends openjdk-17-jre-headless && rm -rf /var/lib/apt/lists/*
RUN apt-get update -q && apt-get install -y -q --no-install-recommends openjdk-17-jdk-headless && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY gcstorm/ gcstorm/
COPY mbeans/ mbeans/
COPY scratch/ scratch/
COPY replicas/ replicas/
# For Java 8, so that they can be loaded into any broker's JVM.
RUN for agent in gcstorm mbeans scratch replicas; do \
        javac -Xlint:-options --release 8 -d $agent/classes $agent/*.java \
     && jar --create --file $agent.jar --manifest $agent/manifest.txt -C $agent/classes . || exit 1; \
    done
COPY --from=byteman /build/byteman.jar ./
COPY failpoints/ failpoints/
RUN javac -Xlint:-options --release 8 -cp byteman.jar -d failpoints/classes failpoints/*.java \
 && jar --create --file failpoints.jar --manifest failpoints/manifest.txt -C failpoints/classes .

FROM ${BASE}
RUN apt-get update -q && apt-get install -y -q --no-install-recommends openjdk-17-jre-headless && rm -rf /var/lib/apt/lists/*
RUN apt-get update -q && apt-get install -y -q --no-install-recommends openjdk-17-jdk-headless && rm -rf /var/lib/apt/lists/*
RUN apt-get update -q && apt-get install -y -q --no-install-recommends python3 iptables iproute2 && rm -rf /var/lib/apt/lists/*
RUN apt-get update -q && apt-get install -y -q --no-install-recommends libfaketime && rm -rf /var/lib/apt/lists/* \
 && install -D -t /opt/kafka-chaos/faketime /usr/lib/*/faketime/libfaketimeMT.so.1
COPY faketime/java /opt/kafka-chaos/faketime/
COPY --from=storm /build/gcstorm.jar /build/mbeans.jar /build/scratch.jar /build/failpoints.jar /build/byteman.jar /opt/kafka-chaos/
COPY --from=storm /build/replicas.jar /opt/kafka-chaos/replicas/
COPY agent.py /opt/kafka-chaos/
COPY fault_agent/ /opt/kafka-chaos/fault_agent/
RUN python3 -m compileall -q /opt/kafka-chaos/fault_agent \
 && ln -s /opt/kafka-chaos/agent.py /usr/local/bin/agent.py
LABEL kafka-chaos=1
ENTRYPOINT ["/opt/kafka-chaos/agent.py"]
CMD ["watch"]
