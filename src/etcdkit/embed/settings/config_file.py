"""Reads `--config-file`: YAML, or JSON as a part of it. The file then contains all settings; flags are ignored.

Keys are the names of the flags, in upper or lower case, with these exceptions:

    client-transport-security, peer-transport-security    maps with the settings of the TLS flags
    socket-options                                        a map: reuse-port, reuse-address
    log-outputs, cipher-suites                            lists
    experimental-snapshot-catch-up-entries                spelled like this
    initial-cluster-state                                 checked with all other settings, not here
    durations                                             whole nanoseconds

The file is in UTF-8, UTF-16 or UTF-32, with any line ends; comments may be in any code page.

Unknown keys are ignored, and null means that a key is not set, as in etcd: its own sample file has unknown keys. etcd
converts the YAML to JSON and decodes that into a Go struct; the error texts are those of Go's decoder.

Upstream: embed.ConfigFromFile.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from etcdkit.base.text_encoding import detect_encoding
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.feature_gates import parse_gates
from etcdkit.embed.settings.flag_table import BY_NAME, FLAGS, ServerFlag
from etcdkit.embed.settings.flags import NUMBER_RANGES, ParsedServerFlags, choices_text
from etcdkit.embed.settings.go_yaml import find_line_with, load_document
from etcdkit.embed.settings.urls import UrlError, parse_urls

# A configuration has a page or two; a larger file is a mistake.
FILE_BYTES_MAX: Final = 1024 * 1024

_DECODE: Final = "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal"

# Names of Go's types, as they appear in the error texts.
_GO_TYPES: Final = {"duration": "time.Duration", "strings": "[]string", "cipher-suites": "[]string", "bool": "bool"}
_NUMERIC_TYPES: Final = frozenset({*NUMBER_RANGES, "time.Duration"})
# Keys with a list as their value; all other lists are comma-separated texts, as in flags.
_LIST_KEYS: Final = frozenset({"log-outputs", "cipher-suites"})
_NAME_LIST_KEYS: Final = frozenset({"allowed-cn", "allowed-hostname"})

_TLS_KEYS: Final[Mapping[str, str]] = {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "auto-tls": "auto-tls",
}
_SECURITY_FLAGS: Final[Mapping[str, Mapping[str, str]]] = {
    "client-transport-security": {**_TLS_KEYS, "allowed-hostname": "client-cert-allowed-hostname"},
    "peer-transport-security": {
        **{key: f"peer-{name}" for key, name in _TLS_KEYS.items()},
        "allowed-cn": "peer-cert-allowed-cn",
        "allowed-hostname": "peer-cert-allowed-hostname",
        "skip-client-san-verification": "experimental-peer-skip-client-san-verification",
    },
}
_SOCKET_FLAGS: Final = {"reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address"}


class ConfigFileExit(Exception):
    """A URL in the file is invalid. etcd prints only `str()`, without a log line, and exits with 1."""


def read_config_file(path: str) -> ParsedServerFlags:
    """Return the settings of the file. Raise ConfigError or ConfigFileExit."""
    document = _load(_read(path))
    if document is None:
        document = {}
    if not isinstance(document, dict):
        raise ConfigError(f"{_DECODE} {_json_kind(document)} into Go value of type embed.configYAML")
    parsed = ParsedServerFlags()
    settings = {str(key).lower(): value for key, value in document.items()}
    for flag in FLAGS:
        key = flag.file_key
        if key is not None and settings.get(key) is not None:
            parsed.values[flag.name] = _read_value(flag, key, settings[key])
    for key, flags in (*_SECURITY_FLAGS.items(), ("socket-options", _SOCKET_FLAGS)):
        if settings.get(key) is not None:
            _read_map(parsed, key, flags, settings[key])
    _split_urls(parsed)
    return parsed


def _read(path: str) -> str:
    try:
        with open(path, "rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except IsADirectoryError:
        raise ConfigError(f"read {path}: is a directory") from None
    except OSError as error:
        raise ConfigError(f"open {path}: {(error.strerror or str(error)).lower()}") from None
    if len(content) > FILE_BYTES_MAX:
        raise ConfigError(f"{Path(path)}: larger than {FILE_BYTES_MAX} bytes")
    return _decode(content)


def _decode(content: bytes) -> str:
    encoding = detect_encoding(content)
    try:
        return content.decode(encoding)
    except UnicodeDecodeError:
        text = content.decode(encoding, errors="replace")
    # Probably a code page such as Windows-1252. Nothing says which one, but in comments it does not matter.
    line = find_line_with(text, "\N{REPLACEMENT CHARACTER}")
    if line is not None:
        raise ConfigError(
            "error converting YAML to JSON: yaml: invalid leading UTF-8 octet",
            f"line {line} has a character in an unknown encoding; save the file as UTF-8",
        )
    return text


def _load(text: str) -> Any:
    try:
        return load_document(text)
    except ValueError as error:
        raise ConfigError(f"error converting YAML to JSON: {error}", _find_invisible_cause(text)) from None


def _find_invisible_cause(text: str) -> str:
    """Return advice if the text has a character that looks like a space, but is none for YAML."""
    for number, line in enumerate(text.splitlines(), 1):
        content = line.partition("#")[0]
        if content.strip() and content.lstrip(" ").startswith("\t"):
            return f"line {number} is indented with a tab; YAML needs spaces"
        if "\N{NO-BREAK SPACE}" in content:
            return f"line {number} has a no-break space (U+00A0); YAML needs an ordinary one"
    return ""


def _json_kind(value: object) -> str:
    """Return the name of the value's type in Go's decoder."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int | float):
        return "number"
    if isinstance(value, list):
        return "array"
    return "object" if isinstance(value, dict) else "string"


def _refuse(value: object, key: str, go_type: str) -> ConfigError:
    kind = _json_kind(value)
    shown = f"{kind} {value}" if kind == "number" and go_type in _NUMERIC_TYPES else kind
    return ConfigError(f"{_DECODE} {shown} into Go struct field configYAML.{key} of type {go_type}")


def _read_value(flag: ServerFlag, key: str, value: object) -> object:
    """Return the value of a flag; for URL lists their text, which is split later."""
    kind = flag.kind
    if key in _LIST_KEYS:
        if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
            raise _refuse(value, key, "[]string")
        return tuple(value)
    if kind == "bool":
        if not isinstance(value, bool):
            raise _refuse(value, key, "bool")
        return value
    if kind in NUMBER_RANGES or kind == "duration":
        return _read_number(flag, key, value)
    if flag.name == "proxy" and value not in flag.choices:  # `off` without quotes is a boolean in YAML, also for etcd
        raise ConfigFileExit("unexpected error setting up proxyFlag: invalid value")
    if flag.name == "behave-as" and isinstance(value, float):  # 3.6 without quotes is a number in YAML
        return str(value)
    if not isinstance(value, str):
        raise _refuse(value, key, "string")
    if kind == "strings":
        return tuple(sorted(set(value.split(","))))
    if kind == "gates":
        try:
            parse_gates(value)
        except ValueError as error:
            raise ConfigError(str(error), choices_text(flag)) from None
    return value


def _read_number(flag: ServerFlag, key: str, value: object) -> object:
    go_type = _GO_TYPES.get(flag.kind, flag.kind)
    lowest, highest = NUMBER_RANGES.get(flag.kind, NUMBER_RANGES["int64"])
    if isinstance(value, bool) or not isinstance(value, int) or not lowest <= value <= highest:
        raise _refuse(value, key, go_type)
    return value / 1e9 if flag.kind == "duration" else value


def _read_map(parsed: ParsedServerFlags, name: str, flags: Mapping[str, str], value: object) -> None:
    if not isinstance(value, dict):
        if name == "socket-options":
            return  # etcd ignores it, too
        raise _refuse(value, name, "embed.securityConfig")
    for key, setting in value.items():
        flag = BY_NAME.get(flags.get(str(key).lower(), ""))
        if flag is None or setting is None:
            continue
        if flag.kind == "bool" and not isinstance(setting, bool):
            if name == "socket-options":
                continue
            raise _refuse(setting, f"{name}.{key}", "bool")
        if isinstance(setting, list) and str(key).lower() in _NAME_LIST_KEYS:
            parsed.values[flag.name] = tuple(map(str, setting))  # not joined: a common name may contain a comma
        elif isinstance(setting, list | dict):
            raise _refuse(setting, f"{name}.{key}", "string")
        else:
            parsed.values[flag.name] = setting if flag.kind == "bool" else str(setting)


def _split_urls(parsed: ParsedServerFlags) -> None:
    """Replace the texts of URL settings by lists; an empty text counts as not set."""
    for name, shown in (
        ("listen-peer-urls", "listen-peer-urls"),
        ("listen-client-urls", "listen-client-urls"),
        ("listen-client-http-urls", "listen-client-http-urls"),
        ("initial-advertise-peer-urls", "initial-advertise-peer-urls"),
        ("advertise-client-urls", "advertise-peer-urls"),  # the wrong name is etcd's
        ("listen-metrics-urls", "listen-metrics-urls"),
    ):
        _split(parsed, name, lambda text: parse_urls(text), f"unexpected error setting up {shown}")
    _split(parsed, "cors", lambda text: ("*",) if text == "*" else parse_urls(text), "unexpected error setting up cors")


def _split(parsed: ParsedServerFlags, name: str, parse: Callable[[str], tuple[str, ...]], complaint: str) -> None:
    text = parsed.values.pop(name, None)
    if not text:
        return
    try:
        parsed.values[name] = parse(str(text))
    except UrlError as error:
        raise ConfigFileExit(f"{complaint}: {error}") from None
