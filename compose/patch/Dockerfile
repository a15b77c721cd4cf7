# A broker image with the classes of a patch (--kafka-patch) ahead of Kafka's own. Built by
# harness/provision/derived_images.py, which adds patch.jar to the context.
ARG BROKER

FROM ${BROKER}
# The class path is libs/*.jar in sorted order.
COPY patch.jar /opt/kafka/libs/0-patch.jar
RUN set -- /opt/kafka/libs/*.jar && test "$1" = /opt/kafka/libs/0-patch.jar
# An archive is valid only for its exact class path. Without new ones, patched brokers would start more slowly than
# the release that they are compared with.
RUN rm /opt/kafka/*.jsa && /opt/kafka-chaos/write-archives
