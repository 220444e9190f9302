"""Reads `--config-file`: YAML, or JSON as a part of it. The file then contains all settings; flags are ignored.

`file_keys` has the keys; case does not matter, and null means that a key is not set. This module checks the type of a
value, with the error texts of Go's JSON decoder. The value itself is parsed and checked like that of the flag.

    durations                      whole nanoseconds, or a text such as `5s`
    log-outputs, cipher-suites     lists
    keys that Go's etcd lacks      also the flag's text in quotes; a list where the flag has commas

No key is dropped in silence. One that is not read causes a warning, because files for other versions have such keys.
It stops the start if Go's etcd would act on it, or if it is, or looks like, a setting about access that does not hold.

Upstream: embed.ConfigFromFile.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from etcdkit.base.go.text import quote_text
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.file_keys import (
    KEYS,
    MAPS,
    UNSUPPORTED,
    find_meant_keys,
    find_nearest,
    find_similar_keys,
    is_about_access,
)
from etcdkit.embed.settings.flag_table import OURS, ServerFlag
from etcdkit.embed.settings.flags import NUMBER_RANGES, ParsedServerFlags, choices_text, parse_value
from etcdkit.embed.settings.go_yaml import EncodingError, find_anchored_keys, find_dropped_keys, load_document

# A configuration has a page or two; a larger file is a mistake.
FILE_BYTES_MAX: Final = 1024 * 1024
# Likewise; and the search for the nearest key takes some milliseconds.
UNKNOWN_KEYS_MAX: Final = 1000
# A number below this, a millisecond, was probably not meant as nanoseconds.
PLAUSIBLE_NANOSECONDS_MIN: Final = 1_000_000

_DECODE: Final = "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal"

# Names of Go's types, as they appear in the error texts.
_GO_TYPES: Final = {"duration": "time.Duration", "bool": "bool", **{kind: kind for kind in NUMBER_RANGES}}
_NUMERIC_TYPES: Final = frozenset({*NUMBER_RANGES, "time.Duration"})
_LIST_KEYS: Final = frozenset({"log-outputs", "cipher-suites"})
_URL_KINDS: Final = ("urls", "urls-or-star")
_EMPTY: Final[tuple[object, ...]] = (None, "", [])


class ConfigFileExit(Exception):
    """A URL in the file is invalid. etcd prints only `str()`, without a log line, and exits with 1."""


def read_config_file(path: str) -> ParsedServerFlags:
    """Return the settings of the file. Raise ConfigError or ConfigFileExit."""
    content = _read(path)
    document = _load(content, path)
    if document is None:
        document = {}
    if not isinstance(document, dict):
        raise ConfigError(f"{_DECODE} {_json_kind(document)} into Go value of type embed.configYAML")
    parsed = ParsedServerFlags()
    settings = sorted(_flatten(document), key=lambda setting: "." in setting[0])  # a key in a map takes precedence
    for key, value in settings:
        if key in KEYS:
            _set(parsed, key, value)
    unknown = [(key, value) for key, value in settings if key not in KEYS]
    ignored = list(unknown)
    for key, value, line in find_dropped_keys(content):
        ignored.append((key.lower(), value))
        parsed.warn("ignoring a key that is repeated below, or is not in the first document", key=key, line=line)
    # Templates; their keys count where they are used.
    anchored = {key.lower().rpartition(".")[2] for key in find_anchored_keys(content)}
    for key, value in ignored:  # grows by the keys of ignored maps
        if len(ignored) > UNKNOWN_KEYS_MAX:
            raise ConfigError(f"{Path(path)}: more than {UNKNOWN_KEYS_MAX} unknown keys")
        if value not in _EMPTY:
            _check_ignored(parsed, key, value)
        if isinstance(value, dict) and (key in MAPS or key.rpartition(".")[2] not in anchored):
            ignored += [(f"{key}.{name}".lower(), item) for name, item in value.items()]
    for key, _ in unknown:
        parsed.warn("ignoring an unknown key of the configuration file", key=key, nearest_known_key=find_nearest(key))
    return parsed


def _flatten(settings: dict[object, object], prefix: str = "") -> Iterator[tuple[str, object]]:
    """Yield the keys that are set, with their values; those in known maps as paths."""
    for name, value in settings.items():
        key = prefix + str(name).lower()
        if key not in MAPS:
            if value is not None:
                yield key, value
        elif isinstance(value, dict):
            yield from _flatten(value, f"{key}.")
        elif value not in _EMPTY:
            raise _refuse(value, key, "embed.securityConfig" if key.endswith("-security") else "struct")


def _set(parsed: ParsedServerFlags, key: str, value: object) -> None:
    flag = KEYS[key]
    if value == "" and flag.kind in (*_URL_KINDS, "select"):
        return
    setting = _read_value(flag, key, value)
    earlier = parsed.values.get(flag.name, setting)
    if earlier not in (setting, "", ()):
        if value in _EMPTY:
            return
        if is_about_access(flag):
            raise ConfigError(f"{flag.name} is set twice, to different values", f"keep only the key {key}")
        parsed.warn("a setting has two keys in the configuration file; using this one", key=key, setting=flag.name)
    if flag.kind == "duration" and isinstance(value, int) and 0 < value < PLAUSIBLE_NANOSECONDS_MIN:
        parsed.warn("a duration without a unit is in nanoseconds; for seconds, write 5s", key=key, nanoseconds=value)
    parsed.values[flag.name] = setting


def _check_ignored(parsed: ParsedServerFlags, key: str, value: object) -> None:
    """Raise ConfigError if the member must not start without this key."""
    if _find_lost_keys(parsed, key, value, find_similar_keys(key)):
        if key in KEYS:
            raise ConfigError(
                f"{key} is overridden below, or is not in the first document", "write it, and its map, once"
            )
        meant = find_meant_keys(key)
        if not meant:
            raise ConfigError(
                f"unknown key {quote_text(key)} may restrict or grant access",
                "correct or remove it; docs/reference/flags.md has the keys",
            )
        if lost := _find_lost_keys(parsed, key, value, meant):
            raise ConfigError(f"unknown key {quote_text(key)} restricts or grants access", f"write {' or '.join(lost)}")
    if value and key not in KEYS and key.startswith(UNSUPPORTED):
        raise ConfigError(
            f"the key {quote_text(key)} is not supported", "remove it; docs/reference/flags.md has the keys"
        )


def _find_lost_keys(parsed: ParsedServerFlags, key: str, value: object, candidates: list[str]) -> list[str]:
    """Return the candidates that are about access, and do not have the ignored key's value anyway."""
    lost = [known for known in candidates if is_about_access(KEYS[known])]
    for known in tuple(lost):
        flag = KEYS[known]
        with suppress(ConfigError, ConfigFileExit):
            default = parse_value(flag, flag.default)
            actual = parsed.values.get(flag.name, default)
            # Lines that are appended to a sample file replace its values on purpose.
            if (key in KEYS and actual != default) or _read_value(flag, known, value) == actual:
                lost.remove(known)
    return lost


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except IsADirectoryError:
        raise ConfigError(f"read {path}: is a directory") from None
    except OSError as error:
        raise ConfigError(f"open {path}: {(error.strerror or str(error)).lower()}") from None
    if len(content) > FILE_BYTES_MAX:
        raise ConfigError(f"{Path(path)}: larger than {FILE_BYTES_MAX} bytes")
    return content


def _load(content: bytes, path: str) -> Any:
    try:
        return load_document(content)
    except ValueError as error:
        advice = f"save {path} as UTF-8, without control characters" if isinstance(error, EncodingError) else ""
        raise ConfigError(f"error converting YAML to JSON: {error}", advice) from None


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
    """Return the value for Config."""
    is_strict = key == (flag.key or flag.name) and flag.section != OURS  # of Go's keys outside maps
    takes_list = "-allowed-" in flag.name or (flag.kind == "strings" and not is_strict)
    if key in _LIST_KEYS or (takes_list and isinstance(value, list)):
        if not isinstance(value, list) or not all(
            isinstance(item, str if is_strict else str | int | float) for item in value
        ):
            raise _refuse(value, key, "[]string")
        return tuple(map(str, value))  # not joined: a common name may contain a comma
    if flag.name == "proxy" and value not in flag.choices:  # `off` without quotes is a boolean in YAML, also for etcd
        raise ConfigFileExit("unexpected error setting up proxyFlag: invalid value")
    text = _flag_text(flag, key, value, is_strict=is_strict)
    if flag.name == "initial-cluster-state":
        return text  # etcd checks it later, with another error text
    try:
        return parse_value(flag, text.lower() if flag.choices else text)
    except ValueError as error:
        if flag.kind in _URL_KINDS:
            shown = "advertise-peer-urls" if key == "advertise-client-urls" else key  # the wrong name is etcd's
            raise ConfigFileExit(f"unexpected error setting up {shown}: {error}") from None
        complaint = "" if flag.kind == "gates" else f"invalid value {quote_text(text)} for {key}: "
        raise ConfigError(f"{complaint}{error}", choices_text(flag)) from None


def _flag_text(flag: ServerFlag, key: str, value: object, *, is_strict: bool) -> str:
    """Return the value as it would be written in the flag. Raise ConfigError if it has the wrong type."""
    go_type = _GO_TYPES.get(flag.kind, "string")
    if isinstance(value, str):
        if go_type == "string" or flag.kind == "duration" or not is_strict:
            return value
    elif go_type in _NUMERIC_TYPES:
        lowest, highest = NUMBER_RANGES.get(flag.kind, NUMBER_RANGES["int64"])
        if type(value) is int and lowest <= value <= highest:
            return f"{value}ns" if flag.kind == "duration" else str(value)
    elif go_type == "bool":
        if isinstance(value, bool):
            return str(value)
    elif isinstance(value, int | float) and ("." in key or (flag.choices and not is_strict)):
        return str(value).lower()  # without quotes, 3.6 is a number and `off` a boolean
    raise _refuse(value, key, go_type)
