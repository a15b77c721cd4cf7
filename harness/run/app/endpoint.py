"""Starts and controls the recording endpoint, on this machine or in a container of the run."""

import sys
from collections.abc import Collection
from pathlib import Path

from harness.app_records.finder import IdFinder
from harness.app_records.requests import masked_request
from harness.app_records.templates import SAMPLE_RUN
from harness.cluster.docker.run_container import RunContainer
from harness.core.app.dependencies import UNAVAILABLE, EndpointMode, EndpointState
from harness.core.app.formats import AppFormats
from harness.core.errors import ClusterBroken
from harness.core.wait import occurs
from harness.processes.child import ChildFailed, ChildProcess
from harness.processes.masked_log import MaskedLog

_RESPONSE_S = 30.0


class RecordingEndpoint:
    """Implements `harness.core.app.dependencies.Endpoint`.

    `log` gets the accepted writes without secrets, and an idempotent one only once. If it
    `compares_bodies`, a PUT or DELETE is a repeat only if it equals the last one to its target.
    Otherwise the same ids suffice, because a program may add the time to each attempt. Fields with
    one of the `data_names` are not masked for their name.
    """

    def __init__(  # noqa: PLR0913 (what counts as a repeat, and what as a secret)
        self,
        address: str,
        response: str,
        log: Path,
        container: RunContainer | None = None,
        finder: IdFinder | None = None,
        *,
        compares_bodies: bool = True,
        data_names: Collection[str] = (),
    ) -> None:
        self._host, _, self._port = address.partition(":")
        self.log, self._finder = log, finder or IdFinder(AppFormats(), SAMPLE_RUN)
        self._compares_bodies, self._data_names = compares_bodies, data_names
        self._written: dict[object, object] = {}
        python = container.command(["python3"], stdin=True) if container else [sys.executable]
        source = Path(__file__).with_name("endpoint_server.py").read_text(encoding="utf-8")
        bound = "" if container else "127.0.0.1"
        self._copy = MaskedLog(log, self._record_of)
        with self._copy.stream as file:
            self._child = ChildProcess(
                [*python, "-I", "-c", source, bound, self._port, response], output=file
            )
        try:
            self.state()
        except ClusterBroken:
            self.close()
            raise

    @property
    def url(self) -> str:
        return f"http://{self._host}:{self._port}"

    def state(self) -> EndpointState:
        return self._ask({})

    def switch(
        self, mode: EndpointMode, limit_s: float, status: int = UNAVAILABLE
    ) -> EndpointState:
        return self._ask({"mode": mode, "limit_s": limit_s, "status": status})

    def problems(self) -> list[str]:
        """Return why the log may lack an accepted write."""
        try:
            accepted = self.state().accepted
        except ClusterBroken as error:
            return [str(error)]
        is_complete = occurs(
            lambda: self._copy.copied >= accepted,
            timeout_s=_RESPONSE_S,
            what="the endpoint's log",
        )
        return [] if is_complete else ["The log of the recording endpoint is incomplete."]

    def close(self) -> None:
        self._child.close(grace_s=_RESPONSE_S)
        self._copy.drain()

    def _record_of(self, line: bytes) -> bytes:
        target, _, rest = line.removesuffix(b"\n").partition(b" ")
        body, _, request = rest.partition(b" ")
        if target != b"-":
            method, ids = request.partition(b" ")[0], sorted(self._finder.in_text(request))
            # Any other method has an Idempotency-Key, with which a server ignores a second body.
            is_keyed = method not in (b"PUT", b"DELETE")
            may_overwrite = self._compares_bodies and not is_keyed
            write = (method, body if may_overwrite else b"", *ids)
            place = target if may_overwrite else (target, write)
            is_identified = ids or (is_keyed and self._compares_bodies)
            if is_identified and self._written.get(place) == write:
                return b""
            self._written[place] = write
        return masked_request(request, self._finder, self._data_names) + b"\n"

    def _ask(self, request: dict[str, object]) -> EndpointState:
        try:
            state = self._child.ask(request, timeout_s=_RESPONSE_S, what="the recording endpoint")
        except ChildFailed as error:
            raise ClusterBroken(f"The recording endpoint has failed: {error}.") from error
        self._port = str(state.pop("port"))
        return EndpointState(**state)
