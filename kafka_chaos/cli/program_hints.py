"""Guesses which services of a Compose file are the user's programs, and which cluster they use."""

import re
from collections.abc import Collection, Sequence

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.other_brokers import other_brokers
from harness.cluster.docker.compose_files.roles import (
    clusters_of,
    kafka_services,
    looks_like_zookeeper,
    zookeepers_of,
)
from harness.cluster.docker.compose_files.service_settings import settings_of
from harness.cluster.docker.compose_files.service_urls import is_registry
from harness.cluster.docker.compose_files.services import (
    Service,
    dependencies,
    image_name,
    reachable,
    services_at,
    with_dependencies,
)
from harness.core.errors import UsageError
from kafka_chaos.cli.dump_hints import product_of
from kafka_chaos.cli.topic_hints import topic_hints

_SERVER = re.compile(
    r"(cp-)?(kafka-?|server-)?(connect(-base|-datagen)?|rest-proxy|ksql(db)?-\w+|mirror-?maker2?)"
    r"|(cp-)?kafka-(ui|topics-ui|rest|manager|console|eagle|magic|map|monitor|minion|proxy)"
    r"|(cp-enterprise-)?control-center\S*|kafdrop|akhq|kowl|kpow\S*|cmak|kouncil|kminion|burrow"
    r"|cruise-control|kcat|kafkacat|debezium(-server|-connect|-ui)?"
    r"|(kafka(-lag)?|jmx|node|postgres|mysqld|redis)[-_]exporter"
    r"|(postgres(ql)?|postgis|timescaledb|pgvector|mysql|mariadb|mssql|mongo(db)?|redis|valkey"
    r"|memcached|cassandra|scylla|clickhouse|cockroach|neo4j|influxdb|questdb|couchdb|etcd|solr"
    r"|elasticsearch|opensearch)(-(stack|server|oss|ha|dashboards))*"
    r"|pgadmin4?|adminer|phpmyadmin|mongo-express|redis-?(insight|commander)|kibana|logstash"
    r"|(file|metric)beat|fluentd|fluent-bit|vector|telegraf|grafana(-oss)?|prometheus|loki|tempo"
    r"|alertmanager|zipkin|opentelemetry-collector\S*|nginx|traefik|haproxy|envoy|caddy|kong"
    r"|keycloak|vault|consul|minio|localstack|mailhog|mailpit|rabbitmq|(eclipse-)?mosquitto|nats"
    r"|wiremock|toxiproxy|portainer(-ce)?|cadvisor|metabase|superset|flyway|liquibase"
)
"""The last part of the name of a stock server's or tool's image, also as the base of a build."""
_VENDOR = re.compile(
    r"(^|/)(confluentinc|cnfldemos|bitnami(legacy)?|apache|apachepinot|debezium|strimzi|landoop"
    r"|lensesio|conduktor|redpandadata|vectorized|wurstmeister|provectuslabs|kafbat|grafana|prom"
    r"|otel|jaegertracing|docker\.elastic\.co|minio|materialize|trinodb|curlimages)/"
    r"|^(library/)?(busybox|alpine|flink|spark)$"
)
"""Images that are no program of the user's, unless one is built on them."""
_SERVER_NAME = re.compile(r"(kafka[-_]?)?connect([-_]?\d+)?|debezium([-_](server|connect))?")
"""Services that add plug-ins to Kafka Connect have images of any name."""
_JOB = re.compile(
    r"(kafka|topics?)[-_]?(init|setup|creat)\w*|(init|setup|create)[-_]?(kafka|topics?)\w*"
)
_KAFKA_VARIABLE = re.compile(r"(?i)bootstrap.?servers?|kafka.?(brokers?|hosts?|ur[il]|addr\w*)$")


class ComposeSurvey:
    """What a merged Compose document shows of its clusters and their clients."""

    def __init__(self, document: Document) -> None:
        self._document, self._services = document, document["services"]
        kafka = kafka_services(document)
        self._clusters = clusters_of(kafka, self._services)
        self._brokers = {*kafka, *other_brokers(document, kafka, None)}
        self._nodes = {*kafka, *zookeepers_of(kafka, self._services)}
        self._awaited_jobs = {
            name
            for service in self._services.values()
            for name, own in (service.get("depends_on") or {}).items()
            if "completed" in own["condition"]
        }

    def programs(self, cluster: str | None) -> list[str]:
        """Return the services that use Kafka, apart from stock servers and jobs.

        With a `cluster`, those that use only another one are left out. Raises UsageError if there
        are none.
        """
        others = {node for each in self._clusters if cluster not in each for node in each}
        is_chosen = any(cluster in each for each in self._clusters)
        names = []
        for name in (each for each in self._services if not self._is_stock(each)):
            brokers = self._brokers_of(name)
            is_elsewhere = is_chosen and brokers and brokers <= others
            if (brokers or self._has_kafka_settings(name)) and not is_elsewhere:
                names.append(name)
        if not names:
            raise UsageError(
                "No service of the file seems to use Kafka: name it with --app-service."
            )
        return names

    def require_programs(self, names: Sequence[str]) -> None:
        """Raise UsageError unless each name is that of a service besides the cluster's nodes."""
        others = sorted(self._services.keys() - self._nodes)
        # The program may be called broker or controller, in a file without Kafka.
        nodes = {name for name in self._nodes if not self._services[name].get("build")}
        for name in (each for each in names if each in nodes or each not in self._services):
            problem = "is part of the Kafka cluster" if name in nodes else "is not a service"
            choices = ", ".join(others) or "the file has no other"
            raise UsageError(f"--app-service {name} {problem}; choose your program ({choices}).")

    def needed_by(self, names: Sequence[str]) -> dict[str, Service]:
        """Return some services and those that they wait for, without the brokers."""
        needed = with_dependencies(names, self._services) - (self._nodes | self._brokers) | {*names}
        return {name: service for name, service in self._services.items() if name in needed}

    def cluster_of(self, names: Sequence[str], chosen: str | None) -> str | None:
        """Return a broker of the cluster to use; None if the file has only one.

        Raises UsageError if the services do not agree on one, or `chosen` is none.
        """
        if chosen is None and len(self._clusters) <= 1:
            return None
        used = {chosen} if chosen else {b for name in names for b in self._brokers_of(name)}
        matching = [each for each in self._clusters if used.intersection(each)]
        if len(matching) == 1:
            return chosen or matching[0][0]
        choices = " or ".join(f"--compose-cluster {each[0]}" for each in self._clusters)
        problem = f"{chosen} is not a Kafka node" if chosen else "The file has several clusters"
        raise UsageError(f"{problem}: choose {choices or 'none, because the file has no Kafka'}.")

    def _is_stock(self, name: str) -> bool:
        service = self._services[name]
        return bool(
            name in self._brokers
            or name in self._nodes
            or looks_like_zookeeper(name, service)
            or self._is_preparation(name)
            or _SERVER_NAME.fullmatch(name)
            or any(map(_SERVER.fullmatch, product_of(name, service).split()[:1]))
            or (not service.get("build") and _VENDOR.search(image_name(service)))
        )

    def _is_preparation(self, name: str) -> bool:
        """A program that waits for such a service usually waits for Kafka through it."""
        is_job = name in self._awaited_jobs or _JOB.fullmatch(name)
        return bool(is_job or is_registry(name, self._services[name]))

    def _brokers_of(self, name: str) -> set[str]:
        """Return the brokers that a service names, or else those that it waits for."""
        settings = settings_of(self._own_settings(name), self._document)
        named = self._brokers.intersection(
            other
            for setting in settings
            for host in setting.hosts()
            for other in services_at(host, self._services, seen_from=name)
        )

        def awaited_by(other: str) -> Collection[str]:
            is_followed = other == name or (other in self._services and self._is_preparation(other))
            return dependencies(self._services[other]) if is_followed else ()

        return named or self._brokers & reachable([name], awaited_by)

    def _has_kafka_settings(self, name: str) -> bool:
        service = self._own_settings(name)
        variables = (each for each, value in service["environment"].items() if value)
        has_topics = any(hint.says_topic for hint in topic_hints(service))
        return has_topics or any(map(_KAFKA_VARIABLE.search, variables))

    def _own_settings(self, name: str) -> Service:
        """Return a service without the variables that it may have only from a shared env_file.

        That is assumed of an image which others wait for, as they do for a database.
        """
        service = self._services[name]
        variables = dict(service.get("environment") or {})
        waiting = [each for each in self._services.values() if name in dependencies(each)]
        for other in () if service.get("build") else waiting:
            theirs = other.get("environment") or {}
            if variables.items() <= theirs.items() or _share_topics(service, other):
                variables = {k: value for k, value in variables.items() if theirs.get(k) != value}
        return {**service, "environment": variables}


def _share_topics(first: Service, second: Service) -> bool:
    hints = topic_hints(first)
    return bool(hints) and set(hints) <= set(topic_hints(second))
