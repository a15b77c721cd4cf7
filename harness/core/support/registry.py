"""Registries of faults, scenarios and other extensions by name."""

import difflib
import importlib
import importlib.util
import inspect
import logging
import pkgutil
from collections.abc import Callable, Iterator, Mapping
from typing import Generic, TypeVar

from harness.core.errors import UsageError

log = logging.getLogger(__name__)

T = TypeVar("T")


class Registry(Generic[T], Mapping[str, T]):
    """Entries of one `kind`, such as "fault", discovered by importing the modules of `package`.

    Other distributions add entries through the entry-point group `kafka_chaos.<kind>s`. If
    `is_replaceable`, a custom entry wins over a built-in one of the same name, so that a new
    built-in breaks no extension.
    """

    def __init__(self, kind: str, package: str, *, is_replaceable: bool = False) -> None:
        self._kind = kind
        self._package = package
        self._is_replaceable = is_replaceable
        self._has_extensions = False
        self._entries: dict[str, T] = {}
        self._loaded = False

    @property
    def kind(self) -> str:
        return self._kind

    def register(self, name: str) -> Callable[[T], T]:
        """Return a decorator that registers under `name`; it raises ValueError if that is taken."""

        def decorate(entry: T) -> T:
            earlier = self._entries.get(name)
            if earlier is None or _origin(earlier) == _origin(entry):
                self._entries[name] = entry
            else:
                self._entries[name] = self._custom_one(name, earlier, entry)
            _NAMES[entry] = name
            return entry

        return decorate

    def is_built_in(self, entry: object) -> bool:
        """Return whether an entry, or the class of an instance, is defined in `package`."""
        return _origin(entry).startswith(f"{self._package}.")

    def _custom_one(self, name: str, earlier: T, entry: T) -> T:
        custom = [e for e in (earlier, entry) if not self.is_built_in(e)]
        if len(custom) != 1 or not self._is_replaceable:
            raise ValueError(
                f"The {self._kind} name {name!r} is taken by {_origin(earlier)}; "
                f"{_origin(entry)} must choose another."
            )
        log.warning("%s replaces the built-in %s %s.", _origin(custom[0]), self._kind, name)
        return custom[0]

    def load(self) -> None:
        """Import the package's modules and the entry points once. A bad one is a UsageError."""
        if self._loaded:
            return
        self._loaded = True
        package = importlib.import_module(self._package)
        for module in pkgutil.iter_modules(package.__path__):
            importlib.import_module(f"{self._package}.{module.name}")
        self._load_extensions()

    def _load_extensions(self) -> None:
        if self._has_extensions:
            return
        self._has_extensions = True
        from importlib import metadata

        kind = self._kind.replace(" ", "_")
        for entry_point in metadata.entry_points(group=f"kafka_chaos.{kind}s"):
            try:
                entry_point.load()
            except ImportError as error:
                owner = entry_point.dist.name if entry_point.dist else "a package"
                raise UsageError(
                    f"The {self._kind} {entry_point.name} = {entry_point.value} of {owner} "
                    f"cannot be loaded ({error}): reinstall or uninstall it."
                ) from error

    def _load_module(self, name: str) -> None:
        """Import only the module named after an entry, which is where most entries are defined."""
        if name not in self._entries and not self._loaded and name.isidentifier():
            module = f"{self._package}.{name}"
            if importlib.util.find_spec(module) is not None:
                importlib.import_module(module)

    def __getitem__(self, name: str) -> T:
        """Return an entry, or raise UsageError with the known names."""
        if self._is_replaceable:
            self._load_extensions()
        self._load_module(name)
        is_missing = name not in self._entries
        # Loading warns if a custom entry replaces a built-in one.
        if is_missing or (self._is_replaceable and not self.is_built_in(self._entries[name])):
            self.load()
        if name not in self._entries:
            similar = difflib.get_close_matches(name, self._entries, n=1)
            hint = f" Did you mean {similar[0]!r}?" if similar else ""
            names = ", ".join(sorted(self._entries)) or "none"
            raise UsageError(f"There is no {self._kind} {name!r}.{hint} Known: {names}.")
        return self._entries[name]

    def name_of(self, entry: object) -> str:
        """Return the name under which an entry, or the class of an instance, is registered."""
        # No load() is needed: an instance exists only after its module has registered the class.
        for name, registered in self._entries.items():
            if registered is entry or registered is type(entry):
                return name
        return type(entry).__name__

    def __iter__(self) -> Iterator[str]:
        self.load()
        return iter(sorted(self._entries))

    def __len__(self) -> int:
        self.load()
        return len(self._entries)

    def __contains__(self, name: object) -> bool:
        self.load()
        return name in self._entries


_NAMES: dict[object, str] = {}


def unlisted(name: str) -> Callable[[T], T]:
    """Return a decorator that gives a class a name for reports, without offering it to users."""

    def decorate(entry: T) -> T:
        _NAMES[entry] = name
        return entry

    return decorate


def registered_name(thing: object) -> str:
    """Return the registered name of an instance's class, or else the class name."""
    return _NAMES.get(type(thing), type(thing).__name__)


def _origin(entry: object) -> str:
    entry = inspect.unwrap(entry) if callable(entry) else entry
    module = getattr(entry, "__module__", "?")
    return f"{module}.{getattr(entry, '__qualname__', repr(entry))}"


def first_sentence(entry: object) -> str:
    """Return the first line of an entry's docstring, for lists."""
    documented = inspect.unwrap(entry) if callable(entry) else entry
    return (documented.__doc__ or "").strip().split("\n", 1)[0]
