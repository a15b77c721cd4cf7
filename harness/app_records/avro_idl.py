"""Converts Avro IDL to the JSON form of a protocol. Avro has a parser for it only in Java."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

_TOKEN = re.compile(
    r'(?P<comment>//[^\n]*|/\*.*?\*/)|"(?>(?:\\.|[^"\\])*)"|@[\w.`-]+|-?\d[\w.+-]*|[\w.`]+|\S',
    re.DOTALL,
)
_LOGICAL_TYPES: Mapping[str, tuple[str, str]] = {
    "date": ("int", "date"),
    "time_ms": ("int", "time-millis"),
    "uuid": ("string", "uuid"),
    "timestamp_ms": ("long", "timestamp-millis"),
    "local_timestamp_ms": ("long", "local-timestamp-millis"),
}


def parse_idl(text: str) -> dict[str, Any]:
    """Return the `types`, the `namespace`, the files of the `imports`, and any main `schema`.

    Messages are skipped. Raises ValueError with the number of the line.
    """
    return _Parser(text).file()


class _Parser:
    def __init__(self, text: str) -> None:
        self._text, self._position = text, 0
        self._tokens: list[re.Match[str]] = []
        self._docs: dict[int, str] = {}
        for token in _TOKEN.finditer(text):
            if not token["comment"]:
                self._tokens.append(token)
            elif token[0].startswith("/**"):
                doc = re.sub(r"\n\s*(\* ?)?", "\n", token[0][3:-2])
                self._docs[len(self._tokens)] = doc.strip()

    def file(self) -> dict[str, Any]:
        protocol: dict[str, Any] = {"types": [], "imports": []}
        end = ""
        while self._next() != end:
            properties = self._properties()
            if self._accept("protocol"):
                protocol["namespace"] = properties.get("namespace", self._name().rpartition(".")[0])
                self._expect("{")
                end = "}"
            elif self._next() in ("record", "error", "enum", "fixed"):
                protocol["types"].append(self._definition(properties))
            else:
                self._statement(protocol, may_be_message=bool(end))
        return protocol

    def _statement(self, protocol: dict[str, Any], *, may_be_message: bool) -> None:
        if self._accept("import"):
            self._name()
            protocol["imports"].append(self._json())
        elif self._accept("namespace"):
            protocol["namespace"] = self._name()
        elif self._accept("schema"):
            protocol["schema"] = self._type(self._properties())[0]
        elif may_be_message:
            self._type({})
            self._name()
            self._expect("(")
            while self._next() not in (";", ""):
                self._position += 1
        else:
            raise self._error("a protocol or a type")
        self._expect(";")

    def _definition(self, properties: dict[str, Any]) -> dict[str, Any]:
        kind = self._name()
        schema = {"type": kind, "name": self._name(), **properties}
        if kind == "fixed":
            (schema["size"],) = (self._json() for _ in self._entries("(", ")"))
            self._expect(";")
        elif kind == "enum":
            schema["symbols"] = [self._symbol() for _ in self._entries("{", "}")]
            if self._accept("="):
                schema["default"] = self._name()
                self._expect(";")
        else:
            schema["fields"] = []
            self._expect("{")
            while not self._accept("}"):
                schema["fields"] += self._fields()
        return schema

    def _symbol(self) -> str:
        self._properties()
        return self._name()

    def _fields(self) -> Iterator[dict[str, Any]]:
        """Yield the fields of a declaration such as `int a = 1, b;`."""
        of_type = self._properties()
        doc = {"doc": of_type.pop("doc")} if "doc" in of_type else {}
        schema, is_optional = self._type(of_type)
        while True:
            properties = doc | self._properties()
            field = {"name": self._name(), "type": schema, **properties}
            if self._accept("="):
                field["default"] = self._json()
            # The type of a default must be the first branch.
            if is_optional and field.get("default") is not None:
                field["type"] = schema[::-1]
            yield field
            if not self._accept(","):
                return self._expect(";")

    def _type(self, properties: Mapping[str, Any]) -> tuple[Any, bool]:
        """Return a type, and whether it is a union that is written with a question mark."""
        word, schema = self._next(), {"type": self._name()}
        details: dict[str, Any] = {}
        if word == "union":
            return [self._type(self._properties())[0] for _ in self._entries("{", "}")], False
        if word in ("array", "map"):
            self._expect("<")
            details = {"items" if word == "array" else "values": self._type(self._properties())[0]}
            self._expect(">")
        elif word == "decimal":
            precision, scale, *_ = (*(self._json() for _ in self._entries("(", ")")), 0)
            details = {"type": "bytes", "logicalType": word, "precision": precision, "scale": scale}
        elif word in _LOGICAL_TYPES:
            details = dict(zip(("type", "logicalType"), _LOGICAL_TYPES[word], strict=True))
        plain = {**schema, **details, **properties} if details or properties else schema["type"]
        return (["null", plain], True) if self._accept("?") else (plain, False)

    def _properties(self) -> dict[str, Any]:
        properties = {"doc": self._docs[self._position]} if self._position in self._docs else {}
        while (word := self._next()).startswith("@"):
            self._position += 1
            self._expect("(")
            properties[word[1:].replace("`", "")] = self._json()
            self._expect(")")
        return properties

    def _entries(self, opening: str, closing: str) -> Iterator[None]:
        """Yield before each entry of a list, which the caller then reads."""
        self._expect(opening)
        while not self._accept(closing):
            yield
            if self._next() != closing:
                self._expect(",")

    def _json(self) -> Any:  # noqa: ANN401 (JSON)
        if self._next() == "[":
            return [self._json() for _ in self._entries("[", "]")]
        if self._next() == "{":
            return dict(self._pair() for _ in self._entries("{", "}"))
        sign = "-" * self._accept("-")
        try:
            value = json.loads(sign + re.sub(r"(?<=\d)[lLfFdD]$", "", self._next()), strict=False)
        except ValueError:
            raise self._error("a JSON value") from None
        self._position += 1
        return value

    def _pair(self) -> tuple[Any, Any]:
        key = self._json()
        self._expect(":")
        return key, self._json()

    def _name(self) -> str:
        if not re.fullmatch(r"[^\W\d][\w.]*", name := self._next().replace("`", "")):
            raise self._error("a name")
        self._position += 1
        return name

    def _next(self) -> str:
        return self._tokens[self._position][0] if self._position < len(self._tokens) else ""

    def _accept(self, word: str) -> bool:
        self._position += (is_next := self._next() == word)
        return is_next

    def _expect(self, word: str) -> None:
        if not self._accept(word):
            raise self._error(f"`{word}`")

    def _error(self, expected: str) -> ValueError:
        if not self._next():
            return ValueError(f"it ends where {expected} must follow")
        line = self._text.count("\n", 0, self._tokens[self._position].start()) + 1
        return ValueError(f"line {line} has `{self._next()}` in place of {expected}")
