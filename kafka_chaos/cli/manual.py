"""Finds the manual, which is `docs` in a checkout and a folder of the package in the wheel."""

import re
from pathlib import Path

_INSTALLED = Path(__file__).resolve().parents[1] / "_manual"
_PAGE = re.compile(r"(?<![\w./-])docs/(?:guides|reference|results)/[\w/-]+\.md")


def index_page() -> Path:
    return (_INSTALLED if _INSTALLED.is_dir() else _INSTALLED.parents[1]) / "docs" / "README.md"


def with_installed_pages(text: str) -> str:
    """Replace each `docs/…` of a message by its path, if this is an installed wheel."""

    def path_of(page: re.Match[str]) -> str:
        return str(_INSTALLED / page[0]) if (_INSTALLED / page[0]).is_file() else page[0]

    return _PAGE.sub(path_of, text)
