"""Contexts: the settings of clusters by name, in one TOML file. etcdctl and the Python client both read it here.

Rules
  * The file is read only if a context is named: there is no current one.
  * A table's keys are etcdctl's global flags. Its values are returned as the texts of those flags. The only other key
    is `password-file`, which gives the password.
  * What the caller gives replaces the key, and the keys that belong to it. The connection's variables are ignored.
  * Errors are ValueError. They name the file, the table and the key, but never a value, which may be a secret.
"""

__lazy_modules__ = ["difflib"]

import os
import re
import sys
import tomllib
from collections.abc import Callable, Collection, Iterable, Mapping
from difflib import get_close_matches
from typing import Final

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.base.go.text import GoError
from etcdkit.base.password_file import read_password
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.variables import CONTEXT_VARIABLE, variable_of

# Enough for thousands of contexts.
FILE_BYTES_MAX: Final = 1024 * 1024
# tomllib's memory grows with the square of a key's dots. This also counts those in values, but no host has so many.
NAME_DOTS_MAX: Final = 16
_DOTTED_NAME: Final = re.compile(
    rf"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){{{NAME_DOTS_MAX + 1}}}"""
)

# The kinds of values, as errors describe them.
_TEXT: Final = "a text in quotes"
_PATH: Final = "a path in quotes; single quotes if it has a backslash"
_ENDPOINTS: Final = 'a list such as ["host1:2379", "host2:2379"]'
_DURATION: Final = 'a duration such as "5s"'
_BOOLEAN: Final = "true or false, without quotes"
_NUMBER: Final = "a number of bytes, without quotes"

PASSWORD_FILE: Final = "password-file"
KINDS: Final = frozendict(
    {
        **dict.fromkeys(
            ("user", "password", "auth-jwt-token", "discovery-srv", "discovery-srv-name", "write-out"), _TEXT
        ),
        **dict.fromkeys(("cacert", "cert", "key", PASSWORD_FILE), _PATH),
        **dict.fromkeys(("command-timeout", "dial-timeout", "keepalive-time", "keepalive-timeout"), _DURATION),
        **dict.fromkeys(
            ("insecure-discovery", "insecure-skip-tls-verify", "insecure-transport", "debug", "hex"), _BOOLEAN
        ),
        **dict.fromkeys(("max-recv-bytes", "max-request-bytes"), _NUMBER),
        "endpoints": _ENDPOINTS,
    }
)
SECRET_KEYS: Final = ("password", "auth-jwt-token")
# All other keys are settings of the connection.
OUTPUT_KEYS: Final = ("debug", "hex", "write-out")
CONNECTION_VARIABLES: Final = tuple(variable_of(key) for key in KINDS if key not in (*OUTPUT_KEYS, PASSWORD_FILE))
# These choose a cluster, or a way into it. Time limits and sizes fit any cluster.
_CLUSTER_VARIABLES: Final = tuple(
    name for name in CONNECTION_VARIABLES if not name.endswith(("_TIME", "_TIMEOUT", "_BYTES"))
)
# The keys that would win over a given setting, or would be combined with it wrongly.
_REPLACED_BY: Final = {
    "user": (*SECRET_KEYS, PASSWORD_FILE),
    "password": (*SECRET_KEYS, PASSWORD_FILE),
    "cert": ("key",),
    "cacert": ("insecure-skip-tls-verify",),
    "discovery-srv": ("endpoints",),
}


def read_context(
    name: str, given: Collection[str], environment: Mapping[str, str], warn: Callable[[str], None]
) -> dict[str, str]:
    """Return the settings of a context, except those that the `given` flags replace."""
    file = ContextFile(environment)
    settings = file.settings(name)
    if not {"endpoints", "discovery-srv"} & {*settings, *given}:
        # The default endpoint could be another cluster, and would get the password.
        raise ValueError(f"{file.path}: context {name!r} needs endpoints or discovery-srv")
    if file.exposure:
        warn(file.exposure)
    if ignored := sorted(filter(environment.get, CONNECTION_VARIABLES)):
        warn(f"context {name!r} ignores {', '.join(ignored)}")
    replaced = {*given, *(key for flag in given for key in _REPLACED_BY.get(flag, ()))}
    settings = {key: text for key, text in settings.items() if key not in replaced}
    if path := settings.pop(PASSWORD_FILE, ""):
        settings["password"] = _read_password_file(path, f"{file.path}: context {name!r}: {PASSWORD_FILE}")
        if _others_can_read(os.stat(path).st_mode):
            warn(f"{path} has a password, and other users can read it; restrict it with chmod 600")
    return settings


def rival_variables(environment: Mapping[str, str]) -> list[str]:
    """Return the variables that are set, and could mean another cluster than a context does."""
    return sorted(filter(environment.get, _CLUSTER_VARIABLES))


def check_no_rivals(environment: Mapping[str, str]) -> None:
    """Raise ValueError if the variable's context is not the only cluster that the variables name."""
    if rivals := ", ".join(rival_variables(environment)):
        text = f"{CONTEXT_VARIABLE} is set together with {rivals}, so it is unclear which cluster is meant"
        raise ValueError(f"{text}: unset one or the other")


def names_servers(name: str, endpoints: Iterable[str], dns: Mapping[str, str], environment: Mapping[str, str]) -> bool:
    """Return whether a context lists all these endpoints, and has the same values for these flags of DNS discovery."""
    settings = ContextFile(environment).settings(name)
    listed = {Endpoint(text).address for text in settings.get("endpoints", "").split(",")}
    has_endpoints = all(Endpoint(text).address in listed for text in endpoints)
    return has_endpoints and all(settings.get(flag, "") == text for flag, text in dns.items())


def _others_can_read(mode: int) -> bool:
    return sys.platform != "win32" and bool(mode & 0o044)  # On Windows, the mode does not tell who can read.


def _read_password_file(path: str, place: str) -> str:
    try:
        password = read_password(path).decode()
    except NotUtf8Error, UnicodeDecodeError:
        raise ValueError(f"{place}: {NotUtf8Error(path)}") from None
    except OSError as error:
        raise ValueError(f"{place} cannot be read: {(error.strerror or str(error)).lower()}") from None
    if not password:
        raise ValueError(f"{place} has an empty first line")
    return password


class ContextFile:
    """The parsed file. A table is checked when it is used, so that a mistake in one context blocks no other."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.path = _find_path(environment)
        try:
            with open(self.path, "rb") as file:
                content = file.read(FILE_BYTES_MAX + 1)
                self._mode = os.fstat(file.fileno()).st_mode
            self.tables = _parse_tables(content)
        except UnicodeError:
            raise ValueError(str(NotUtf8Error(self.path))) from None
        except OSError as error:
            raise ValueError(f"cannot read the contexts in {self.path}: {(error.strerror or '').lower()}") from None
        except (ValueError, RecursionError) as error:
            raise ValueError(f"{self.path}: {error}") from None

    def settings(self, name: str) -> dict[str, str]:
        if name not in self.tables:
            raise ValueError(f"{self.path}: unknown context {name!r}; {_suggest(name, self.tables)}")
        try:
            # Not the folder of a link's target: secrets are often beside the link, and the target is replaced.
            folder = os.path.dirname(self.path)
            settings = {key: _flag_text(key, value, folder) for key, value in self.tables[name].items()}
        except ValueError as error:
            raise ValueError(f"{self.path}: context {name!r}: {error}") from None
        if "password" not in settings and ":" in settings.get("user", ""):
            settings["user"], _, settings["password"] = settings["user"].partition(":")
        if "password" in settings and PASSWORD_FILE in settings:
            raise ValueError(f"{self.path}: context {name!r} has both a password and {PASSWORD_FILE}; keep one")
        if settings.get("insecure-skip-tls-verify") == "true":  # TLS stays on if a flag replaces this key.
            settings["insecure-transport"] = "false"
        return settings

    @property
    def exposure(self) -> str:
        """The warning if other users can read a secret in the file; otherwise empty."""
        if not _others_can_read(self._mode):
            return ""
        if any(table.keys() & SECRET_KEYS or ":" in str(table.get("user")) for table in self.tables.values()):
            return f"{self.path} has a password or token, and other users can read it; restrict it with chmod 600"
        return ""


def _find_path(environment: Mapping[str, str]) -> str:
    """As the XDG specification demands, a relative folder is ignored: the working directory must choose no cluster."""
    for folder in (environment.get("XDG_CONFIG_HOME", ""), os.path.join("~", ".config")):
        if os.path.isabs(expanded := os.path.expanduser(folder)):
            return os.path.join(expanded, "etcdkit", "contexts.toml")
    raise ValueError("cannot find the contexts without a home directory: set XDG_CONFIG_HOME to an absolute path")


def _parse_tables(content: bytes) -> dict[str, dict[str, object]]:
    if len(content) > FILE_BYTES_MAX:
        raise ValueError(f"the file is larger than {FILE_BYTES_MAX} bytes")
    if b"\0" in content:  # UTF-16 without its mark is often valid UTF-8
        raise UnicodeError
    text = content.decode("utf-8-sig")
    if dotted := _DOTTED_NAME.search(text):
        line = text.count("\n", 0, dotted.start()) + 1
        raise ValueError(f"line {line} has a name with more than {NAME_DOTS_MAX} dots")
    tables = tomllib.loads(text)
    for name, table in tables.items():
        if not isinstance(table, dict):
            raise ValueError(f"{name!r} is outside of a context; begin each context with a line [NAME]")
        if any(isinstance(value, dict) for value in table.values()):
            raise ValueError(f'context {name!r} contains a table; a name with a dot needs quotes, as in ["a.b"]')
    return tables


def _flag_text(key: str, value: object, folder: str) -> str:
    """Return a value as it would follow its flag."""
    if key not in KINDS:
        raise ValueError(f"unknown key {key!r}; {_suggest(key, KINDS)}")
    kind = KINDS[key]
    if kind == _BOOLEAN and isinstance(value, bool):
        return str(value).lower()
    if kind == _NUMBER and type(value) is int and 0 <= value < 2**63:
        return str(value)
    if kind == _ENDPOINTS and isinstance(value, list) and all(isinstance(each, str) for each in value):
        value = ",".join(value)
    if kind in (_BOOLEAN, _NUMBER) or not isinstance(value, str):
        raise ValueError(f"{key} must be {kind}")
    if not value:
        raise ValueError(f"{key} is empty")
    if kind == _TEXT:
        return value
    if kind == _PATH and min(value) >= " ":  # "certs\new.pem" has a line break
        return _resolve(value, folder)
    if kind == _DURATION and _is_duration(value):
        return value
    if kind == _ENDPOINTS and all(endpoints := [each.strip() for each in value.split(",")]):
        return ",".join(_resolve_socket(each, folder) for each in endpoints)
    raise ValueError(f"{key} must be {kind}")


def _is_duration(text: str) -> bool:
    try:
        return parse_nanoseconds(text) >= 0
    except GoError:
        return False


def _resolve(path: str, folder: str) -> str:
    return os.path.join(folder, os.path.expanduser(path))


def _resolve_socket(text: str, folder: str) -> str:
    endpoint = Endpoint(text)
    if endpoint.network != "unix":
        return text
    return text.removesuffix(endpoint.shown) + _resolve(endpoint.shown, folder)


def _suggest(word: str, known: Iterable[str]) -> str:
    by_lower_case = {name.lower(): name for name in known}
    if close := get_close_matches(word.lower(), by_lower_case, 1):
        return f"did you mean {by_lower_case[close[0]]!r}?"
    return f"known: {', '.join(map(repr, sorted(known))) or 'none'}"
