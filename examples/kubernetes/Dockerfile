# kafka-chaos itself, for a run inside Kubernetes. Build it in the root of a checkout:
#   docker build --file examples/kubernetes/Dockerfile --tag REGISTRY/kafka-chaos .
ARG BASE=debian:bookworm-slim

FROM ${BASE}
RUN apt-get update -q \
 && apt-get install -y -q --no-install-recommends ca-certificates default-jre-headless procps python3-venv \
 && rm -rf /var/lib/apt/lists/*
# The dependencies come first, so that a change of the source does not install them again.
COPY pyproject.toml constraints.txt README.md /source/
RUN python3 -m venv /opt/venv \
 && python3 -c 'import tomllib; p = tomllib.load(open("/source/pyproject.toml", "rb"))["project"]; \
        print(*p["dependencies"], *p["optional-dependencies"]["kubernetes"], sep="\n")' >/source/needs.txt \
 && /opt/venv/bin/pip install --quiet --no-cache-dir --constraint /source/constraints.txt --requirement /source/needs.txt
COPY . /source/
RUN /opt/venv/bin/pip install --quiet --no-cache-dir --no-deps /source
RUN useradd --uid 1001 --create-home kafka-chaos
USER 1001
WORKDIR /home/kafka-chaos
ENV PATH=/opt/venv/bin:$PATH
# A pod may be unable to reach Maven Central, from which the gateway gets Kafka's message definitions.
RUN python -c 'from harness.provision.message_definitions import codec; codec()'
ENTRYPOINT ["kafka-chaos"]
