"""Builds the logger from the settings."""

import json
import logging
from typing import Any, Final

from etcdkit.base.log import UnknownLevel, build_logger
from etcdkit.base.log.output import DEFAULT_OUTPUT, JOURNAL_OUTPUT, LogOutputError, LogRotation, check_is_single_file
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import ConfigError

# Keys of --log-rotation-config-json with their Go types, as they appear in error texts.
_ROTATION_TYPES: Final = {
    "maxsize": "int",
    "maxage": "int",
    "maxbackups": "int",
    "localtime": "bool",
    "compress": "bool",
}

_KINDS: Final = {str: "string", bool: "bool", int: "number", float: "number"}


def build_configured_logger(config: Config, *, is_check: bool = False) -> logging.Logger:
    """Open the outputs of the log; for a check, only standard error. Raise ConfigError with etcd's text."""
    if config.logger == "capnslog":
        raise ConfigError("--logger=capnslog is removed in v3.5")
    if config.logger != "zap":
        raise ConfigError(f'unknown logger option "{config.logger}"')
    outputs = config.log_outputs or (DEFAULT_OUTPUT,)  # `log-outputs: []` in a file
    if config.log_format != "json" and JOURNAL_OUTPUT in outputs:
        raise ConfigError(f"--log-format={config.log_format} is not for {JOURNAL_OUTPUT}, which takes JSON")
    try:
        rotation = _read_rotation(config)
        return build_logger(
            level=config.log_level,
            outputs=("stderr",) if is_check else outputs,
            rotation=None if is_check else rotation,
            is_json=config.log_format == "json",
        )
    except (LogOutputError, UnknownLevel) as error:
        raise ConfigError(str(error)) from None


def _read_rotation(config: Config) -> LogRotation | None:
    if not config.enable_log_rotation:
        return None
    check_is_single_file(config.log_outputs)
    settings = _load_rotation(config.log_rotation_config_json)
    return LogRotation(
        max_size_megabytes=max(0, settings.get("maxsize", 0)),
        max_age_days=max(0, settings.get("maxage", 0)),
        max_backups=max(0, settings.get("maxbackups", 0)),
        is_local_time=settings.get("localtime", False),
        is_compressed=settings.get("compress", False),
    )


def _load_rotation(text: str) -> dict[str, Any]:
    try:
        settings = json.loads(text)
    except ValueError:
        reason = "unexpected end of JSON input" if not text.strip() else _first_fault(text)
        raise ConfigError(f"improperly formatted log rotation config: {reason}") from None
    except RecursionError:
        raise ConfigError("improperly formatted log rotation config: exceeded max depth") from None
    if not isinstance(settings, dict):
        kind = "array" if isinstance(settings, list) else _KINDS.get(type(settings), "object")
        raise ConfigError(
            f"invalid log rotation config: json: cannot unmarshal {kind} into Go value of type embed.logRotationConfig"
        )
    settings = {name.lower(): value for name, value in settings.items() if value is not None}  # as Go's decoder
    for name, go_type in _ROTATION_TYPES.items():
        value = settings.get(name)
        wanted = bool if go_type == "bool" else int
        if name in settings and type(value) is not wanted:
            kind = _KINDS.get(type(value), "object")
            raise ConfigError(
                f"invalid log rotation config: json: cannot unmarshal {kind} "
                f"into Go struct field logRotationConfig.{name} of type {go_type}"
            )
    return settings


def _first_fault(text: str) -> str:
    """Return the first invalid character, with the text that Go has for the most common mistake."""
    try:
        json.loads(text)
    except json.JSONDecodeError as error:
        if error.pos < len(text):
            where = "object key string" if "property name" in error.msg else "value"
            return f"invalid character '{text[error.pos]}' looking for beginning of {where}"
    return "unexpected end of JSON input"
