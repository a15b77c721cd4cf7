"""Measure the time from launching a three-broker cluster to its first topic, with images built.

It compares start-up with and without the class-data archive and JVM flags, and ZooKeeper with
KRaft. The variants alternate, so that machine noise affects both. It also times the first start of
a Kafka version whose image must be built while another version's image exists.
"""

import argparse
import re
import statistics
import tempfile
import time
from pathlib import Path

from harness.cluster.docker.launch import launch
from harness.core.deployment.spec import ClusterSpec
from harness.host.cache import cache_folder
from harness.provision.images import broker_image, ensure_broker_image, image_exists
from harness.provision.programs import run
from tests.bench._goals import against_record, exit_code

_BOTH_MODES = "3.9.1"
_KINDS = {
    "tuned": ClusterSpec(tuned=True),
    "plain": ClusterSpec(tuned=False),
    "zookeeper": ClusterSpec(kafka=_BOTH_MODES, metadata="zookeeper"),
    "kraft": ClusterSpec(kafka=_BOTH_MODES, metadata="kraft"),
}
_REGISTRY = re.compile(r"Total time: +([\d.:]+) (min|s)")


def main(arguments: list[str]) -> int:
    """Print each start and the ratios of the medians; return 1 for a regression."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench start-up")
    parser.add_argument("--pairs", type=int, default=3, help="number of starts of each variant")
    parser.add_argument(
        "--second-version", default="2.8.1", help="a version whose image is rebuilt"
    )
    options = parser.parse_args(arguments)
    for spec in _KINDS.values():
        ensure_broker_image(spec.kafka, say=lambda _: None)
    seconds: dict[str, list[float]] = {kind: [] for kind in _KINDS}
    for number in range(options.pairs):
        for kind, spec in _KINDS.items():
            seconds[kind].append(_start(spec, number=number))
            print(f"{kind}: {seconds[kind][-1]:6.2f} s to the first topic", flush=True)  # noqa: T201
    medians = {kind: statistics.median(each) for kind, each in seconds.items()}
    _second_version(options.second_version)
    return exit_code(
        [
            against_record("start-up", f"{kind} / {other}", medians[kind] / medians[other])
            for kind, other in (("tuned", "plain"), ("zookeeper", "kraft"))
        ]
    )


def _second_version(kafka: str) -> None:
    """Rebuild the image of a version and start its cluster. Maven's time is printed apart."""
    tag = broker_image(kafka)
    if image_exists(tag):
        run(["docker", "rmi", "--force", tag], timeout_s=60)
    begin = time.monotonic()
    ensure_broker_image(kafka, say=lambda _: None)
    image_s = time.monotonic() - begin
    start_s = _start(ClusterSpec(kafka=kafka), number=0)
    log = cache_folder() / f"build-{tag.rpartition('/')[2].replace(':', '-')}.log"
    found = _REGISTRY.findall(log.read_text(encoding="utf-8", errors="replace"))
    fetched_s = _seconds(*found[-1]) if found else 0.0
    ours_s = image_s - fetched_s + start_s
    print(  # noqa: T201
        f"second version {kafka}: image {image_s:.1f} s, of which {fetched_s:.1f} s Maven, and "
        f"{start_s:.1f} s to the first topic: {ours_s:.1f} s without the registry"
    )


def _seconds(amount: str, unit: str) -> float:
    """Return Maven's own measure of its time: "12.3 s" or "01:05 min"."""
    if unit == "s":
        return float(amount)
    minutes, _, rest = amount.partition(":")
    return 60.0 * int(minutes) + float(rest)


def _start(spec: ClusterSpec, *, number: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        begin = time.monotonic()
        cluster = launch(spec, run=f"bench-start-{number}", folder=Path(folder), say=lambda _: None)
        try:
            return time.monotonic() - begin
        finally:
            cluster.shut_down()
