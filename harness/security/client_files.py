"""The settings that clients get for the gateway: a properties file, and variables."""

from collections.abc import Mapping
from pathlib import Path

from harness.core.secrets.masking import MASKS
from harness.core.secrets.passwords import is_secret_name
from harness.security.access import Access
from harness.security.client_properties import properties_for_gateway

PROPERTIES = "KAFKA_CLIENT_PROPERTIES"


def write_client_files(
    access: Access, authority: str, folder: Path
) -> tuple[str | None, dict[str, str]]:
    """Write the files for clients that must trust another `authority` (PEM), if there is one.

    Return the path of the properties, and the variables that name the files.
    """
    if not access.properties:
        return None, {}
    source = Path(access.cwd, access.properties)
    security, variables = access.security() | {"ssl.ca.pem": authority}, {}
    for part in ("ca", "certificate", "key") if authority else ():
        if text := security.get(f"ssl.{part}.pem"):
            (folder / f"{part}.pem").write_text(text, encoding="utf-8")
            variables[f"KAFKA_SSL_{part.upper()}_LOCATION"] = str(folder / f"{part}.pem")
    file = folder / "client.properties"
    trusted = folder / "ca.pem" if authority else None
    file.write_text(properties_for_gateway(source, trusted, cwd=Path(access.cwd)))
    return str(file), variables | {PROPERTIES: str(file)}


def write_tls_files(authority: str, folder: Path) -> str:
    """Return the path of properties that only have TLS, in a new folder."""
    folder.mkdir()
    (folder / "ca.pem").write_text(authority, encoding="utf-8")
    (file := folder / "client.properties").write_text(
        "security.protocol=SSL\nssl.truststore.type=PEM\n"
        f"ssl.truststore.location={folder / 'ca.pem'}\n"
    )
    return str(file)


def with_credentials(variables: Mapping[str, str]) -> dict[str, str]:
    """Add the protocol and the login in the properties. The result must not be stored."""
    security = Access("", variables.get(PROPERTIES)).security()
    added = {
        f"KAFKA_{key.upper().replace('.', '_')}": value
        for key, value in security.items()
        if key.startswith(("security.", "sasl."))
    }
    for name in filter(is_secret_name, added):
        MASKS.add(name, added[name])
    return {**variables, **added}
