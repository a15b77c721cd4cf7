"""Key stores written by Java's keytool."""

import subprocess
from pathlib import Path

from harness.cluster.docker.security import _certificates

STORE_PASSWORD, KEY_PASSWORD = "store-hush-17", "key-hush-18"


def write_stores(folder: Path) -> None:
    """Write ca.pem, own.p12, own.jks (with a separate key password), trust.jks and trust.p12."""
    authority, store, password = _certificates()
    (folder / "ca.pem").write_bytes(authority)
    (folder / "source.p12").write_bytes(store)
    convert = "-importkeystore -srckeystore source.p12 -srcstorepass:file source -srcalias broker"
    (folder / "source").write_text(password)
    trust = "-importcert -noprompt -file ca.pem"
    for arguments in (
        f"{convert} -destkeystore own.jks -deststoretype JKS -destkeypass {KEY_PASSWORD}",
        f"{convert} -destkeystore own.p12 -deststoretype PKCS12 -destkeypass {STORE_PASSWORD}",
        f"{trust} -keystore trust.jks -storetype JKS",
        f"{trust} -keystore trust.p12 -storetype PKCS12",
    ):
        subprocess.run(
            [
                "keytool",
                "-J-XX:TieredStopAtLevel=1",
                *arguments.split(),
                "-storepass",
                STORE_PASSWORD,
            ],
            cwd=folder,
            check=True,
            capture_output=True,
            timeout=120,
        )
