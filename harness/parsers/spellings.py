"""Other spellings of a setting's value, where their meaning is plain."""

import re
from collections.abc import Iterable

SWITCHES = {
    **dict.fromkeys(("on", "true", "yes", "1", "enabled"), True),
    **dict.fromkeys(("off", "false", "no", "0", "disabled"), False),
}


def parse_switch(text: str) -> bool | None:
    """Return whether a text means on or off, or None if it means neither."""
    return SWITCHES.get(text.strip().lower())


def matching_choice(text: str, choices: Iterable[str]) -> str:
    """Return the only choice that a text can mean, or else the text itself.

    Case does not matter, nor do hyphens and underscores between words.
    """
    choices = list(choices)
    if text in choices:
        return text
    if set(choices) == {"on", "off"} and (is_on := parse_switch(text)) is not None:
        return "on" if is_on else "off"
    if text.strip() == "-1" and "all" in choices and "1" in choices:
        return "all"  # Kafka's acks
    matches = [choice for choice in choices if _letters(choice) == _letters(text)]
    return matches[0] if len(matches) == 1 else text


def _letters(text: str) -> str:
    return re.sub(r"(?<=\w)[-_](?=\w)", "", text.strip().lower())


def registered_spelling(name: str, registered: Iterable[str]) -> str:
    """Return the registered name that `name` means, such as broker_kill for Broker-Kill."""
    # Listing a registry imports all of its modules, which the usual spelling does not need.
    return name if re.fullmatch(r"[a-z0-9_]+", name) else matching_choice(name, registered)
