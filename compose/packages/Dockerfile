# Debian packages on top of another image. harness/provision/images.py builds it twice: JAVA is the base
# of every broker, and TOOLS adds what the builds and the fault agent need.
ARG BASE

FROM ${BASE}
ARG PACKAGES
# An interrupted build is discarded, so dpkg need not flush each file.
RUN apt-get update -q -o Acquire::Languages=none \
 && apt-get install -y -q --no-install-recommends -o Dpkg::Options::=--force-unsafe-io ${PACKAGES} \
 && rm -rf /var/lib/apt/lists/*
# Debian does not ship the JVM's base class-data archive, which the Kafka archives extend.
RUN test -e "$(dirname "$(readlink -f /usr/bin/java)")/../lib/server/classes.jsa" || java -Xshare:dump
