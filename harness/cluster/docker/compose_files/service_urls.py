"""The HTTP addresses that a Compose file shows."""

import re
from collections.abc import Iterator
from urllib.parse import urlsplit

from harness.cluster.docker.compose_files.services import Service, Services, image_name, services_at

_URL = re.compile(r"https?://[\w.-]+(?::\d{1,5})?(?:/[^\s,;\"'?]*)?(?![\w:.@-])")
_REGISTRY = re.compile(r"schema.?registry|apicurio|karapace")


def urls_in(service: Service) -> Iterator[str]:
    """Yield the URLs in a service's variables, except those with credentials."""
    for value in (service.get("environment") or {}).values():
        yield from _URL.findall(value or "")


def is_registry(name: str, service: Service) -> bool:
    names = f"{name} {image_name(service)}"
    return name == "registry" or bool(_REGISTRY.search(names) and not re.search(r"\bui\b", names))


def registry_url(host: str, services: Services) -> str:
    """Return the URL at which other services call a registry, or else the usual one."""
    names = services_at(host, services)
    called = [
        url
        for service in services.values()
        for url in urls_in(service)
        if services_at(urlsplit(url).hostname or "", services) == names
    ]
    image = str(services[names[0]].get("image"))
    path = f"/apis/ccompat/v{6 if ':2.' in image else 7}"
    usual = f"http://{host}:8080{path}" if "apicurio" in image else f"http://{host}:8081"
    # Apicurio's own serializers use another API.
    return re.sub(r"/apis/registry/v\d.*", path, next(iter(called), usual))
