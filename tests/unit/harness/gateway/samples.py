"""Messages in which every field has a value."""

from harness.provision.message_definitions import codec

SIDES = ("request", "response")


def every_version():
    definitions = codec().definitions
    return [(key, version) for key in definitions.names for version in definitions.versions(key)]


def sample(field, text=lambda field, path: "text", path=()):
    """Return a value of a field. `text` gives that of a string, from the names that lead to it."""
    if field.fields is not None:
        value = {each.name: sample(each, text, (*path, each.name)) for each in field.fields}
    elif field.type == "string":
        value = text(field, path)
    else:
        others = {"bool": True, "float64": 0.5, "uuid": bytes(range(16))}
        value = others.get(field.type, 1 if "int" in field.type else b"bytes")
    return [value] if field.is_array else value


def leaves(field, path=()):
    """Yield each field that is no structure, with the names that lead to it."""
    for each in field.fields or ():
        own = (*path, each.name)
        yield from leaves(each, own) if each.fields is not None else [(own, each)]


def values_at(message, path):
    values = [message]
    for name in path:
        found = [value.get(name) for value in values if value]
        values = [each for value in found for each in (value if type(value) is list else [value])]
    return values
