# A Kafka broker from the user's jars (--kafka-dist). Built by harness/provision/derived_images.py, which adds
# jars/ and the scripts of ../broker to the context.
ARG JAVA

FROM ${JAVA}
COPY broker/ /opt/kafka-chaos/
COPY jars/ /opt/kafka/libs/
ARG KAFKA_VERSION
ENV KC_KAFKA_VERSION=${KAFKA_VERSION}
RUN /opt/kafka-chaos/write-archives
VOLUME /var/lib/kafka/data
LABEL kafka-chaos=1 kafka-chaos.kafka=${KAFKA_VERSION}
ENTRYPOINT ["/opt/kafka-chaos/supervisor"]
