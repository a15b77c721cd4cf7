"""The feeder process for a URL: posts each input, and takes a 2xx status as its acknowledgement."""

import socket
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from queue import Empty, SimpleQueue
from urllib.parse import unquote, urlsplit

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import ConnectTimeoutError, HTTPError, NewConnectionError

from harness.app_records.render import InputRecord
from harness.core.app.dependencies import RELAY_GREETING
from harness.core.app.model import INPUT_HEADER, key_of
from harness.core.secrets.commands import with_passwords
from harness.core.wait import pause
from workloads.clients.app_feed import DRAIN_S, POLL_S, Feed, FeedSettings
from workloads.clients.control import Control, main

_THREADS = 15
"""One thread posts all inputs of a key, so that they stay in order."""
_MAX_UNCONFIRMED = 60
_TIMEOUT = urllib3.Timeout(connect=2.0, read=15.0)
_BACKOFF_S = 0.2
_SHOWN_BYTES = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpFeederSettings(FeedSettings):
    """`url` is as the user gave it, and `urls` are those of the instances for this machine."""

    url: str
    urls: list[str]
    is_relayed: bool = False


class _Relayed(HTTPConnection):
    """The relay accepts every connection, so its greeting shows whether the service has."""

    def _new_conn(self) -> socket.socket:
        connection = super()._new_conn()
        try:
            if not connection.recv(len(RELAY_GREETING)):
                raise ConnectionResetError("The relay closed the connection.")
        except OSError as error:
            connection.close()
            raise NewConnectionError(self, "The service accepted no connection.") from error
        return connection


class _RelayedTls(_Relayed, HTTPSConnection):
    pass


class _RelayedPool(urllib3.HTTPConnectionPool):
    ConnectionCls = _Relayed


class _RelayedTlsPool(urllib3.HTTPSConnectionPool):
    ConnectionCls = _RelayedTls


class HttpFeeder(Feed):
    """A request is never repeated, since the service may have processed it."""

    def __init__(self, settings: HttpFeederSettings) -> None:
        super().__init__(settings)
        self._urls = list(map(with_passwords, settings.urls))
        self._headers = urllib3.HTTPHeaderDict({"Content-Type": "application/json"})
        if login := urllib3.util.parse_url(self._urls[0]).auth:
            self._headers.update(urllib3.make_headers(basic_auth=unquote(login)))
        if "{instance}" not in settings.url:
            # A framework may refuse a request for the container's IP address.
            self._headers["Host"] = urlsplit(settings.url).netloc.rpartition("@")[2]
        self._pool = urllib3.PoolManager(len(self._urls), maxsize=_THREADS, timeout=_TIMEOUT)
        if settings.is_relayed:
            self._pool.pool_classes_by_scheme = {"http": _RelayedPool, "https": _RelayedTlsPool}
        self._queues = [SimpleQueue[tuple[int, InputRecord] | None]() for _ in range(_THREADS)]
        self._outcomes = SimpleQueue[tuple[int, str | None]]()
        self._logged: set[str] = set()
        self._ended = threading.Event()
        for number in range(_THREADS):
            threading.Thread(target=self._post_all, args=(number,), daemon=True).start()

    def send(self, count: int) -> int:
        count = min(count, _MAX_UNCONFIRMED - len(self._unconfirmed))
        for _ in range(count):
            value, record = self._invoke()
            self._queues[key_of(value) % _THREADS].put((value, record))
        return count

    def serve(self, wait_s: float, control: Control) -> None:
        del control
        with suppress(Empty):
            self._complete(*self._outcomes.get(timeout=wait_s))
            while True:
                self._complete(*self._outcomes.get_nowait())

    def finish(self, control: Control) -> None:
        end_s = time.monotonic() + DRAIN_S
        while self._unconfirmed and not control.orphaned.is_set() and time.monotonic() < end_s:
            self.serve(POLL_S, control)
        self._ended.set()
        for queue in self._queues:
            queue.put(None)
        self._pool.clear()
        self.recorder.abandon(error="no response")
        self.recorder.close(used=self.used)

    def _post_all(self, number: int) -> None:
        turn = number % len(self._urls)
        for value, record in iter(self._queues[number].get, None):
            error = self._post(record, [*self._urls[turn:], *self._urls[:turn]])
            self._outcomes.put((value, error))
            pause(_BACKOFF_S if error else 0, self._ended)

    def _post(self, record: InputRecord, urls: list[str]) -> str | None:
        """Post to the first instance that accepts a connection, and return the error if any."""
        headers = self._headers.copy()
        for name in record.headers.keys() - {INPUT_HEADER}:
            headers[name] = record.headers[name].decode("latin-1")
        while not self._ended.is_set():
            for url in urls:
                try:
                    response = self._pool.urlopen(
                        "POST",
                        url,
                        redirect=False,
                        body=record.value,
                        headers=headers,
                        retries=False,
                    )
                except ConnectTimeoutError as error:
                    self._log("no connection", error.__cause__)
                    continue
                except HTTPError as error:
                    return self._log("no response", error)
                if HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES:
                    return None
                return self._log(f"HTTP {response.status}", response.data[:_SHOWN_BYTES])
            pause(_BACKOFF_S, self._ended)
        return "no connection"

    def _log(self, error: str, detail: object) -> str:
        if error not in self._logged:
            self._logged.add(error)
            sys.stderr.write(f"A POST request got {error}: {detail}\n")
        return error


def run(settings: HttpFeederSettings, control: Control) -> None:
    HttpFeeder(settings).run(control)


if __name__ == "__main__":
    main(run, HttpFeederSettings)
