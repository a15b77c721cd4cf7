# A broker image with a second version installed, for `upgrade`. Built by harness/provision/derived_images.py.
#
# /opt/kafka is a link to the version that the next JVM runs; the fault agent's `switch_version` replaces it.
# The class path stays the same, so each version's class-data archives remain valid.
ARG OLD_IMAGE
ARG NEW_IMAGE

FROM ${NEW_IMAGE} AS new

FROM ${OLD_IMAGE}
ARG OLD_VERSION
ARG NEW_VERSION
COPY --from=new /opt/kafka /opt/kafka-versions/${NEW_VERSION}
RUN mv /opt/kafka "/opt/kafka-versions/${OLD_VERSION}" \
 && ln -s "kafka-versions/${OLD_VERSION}" /opt/kafka \
 && for folder in /opt/kafka-versions/*; do echo "${folder##*/}" >"$folder/version"; done \
 && echo 'read -r KC_KAFKA_VERSION </opt/kafka/version' >>/opt/kafka-chaos/versions.sh
