# Lists the available Kafka versions with Maven. Built by harness/provision/images.py.
ARG TOOLS

FROM ${TOOLS}
# Behind a TLS-inspecting proxy, Maven needs the host's CA certificates.
COPY certificates/ /usr/local/share/ca-certificates/host/
RUN update-ca-certificates
COPY list-versions /usr/local/bin/
LABEL kafka-chaos=1
# Exits before the caller's timeout.
ENTRYPOINT ["timeout", "45", "/usr/local/bin/list-versions"]
