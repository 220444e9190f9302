"""The `repr` of public objects. It ends up in logs, so it has no password, token or value, and makes no request."""

from collections.abc import Iterable


def describe(thing: object, **fields: object) -> str:
    """Return `<Lock name=b'job' ttl=10>`. Fields that are None are left out."""
    shown = [f"{name}={value!r}" for name, value in fields.items() if value is not None]
    return f"<{' '.join([type(thing).__name__, *shown])}>"


def without_passwords(endpoints: Iterable[str]) -> list[str]:
    return [endpoint.rpartition("@")[2] for endpoint in endpoints]
