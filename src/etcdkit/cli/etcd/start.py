"""Start of the `etcd` command before the event loop: turns the command line into a checked Config, or an exit code.

    exit 0    --help, --version; --check goes on in check.py
    exit 2    the command line is invalid: the error, then the usage
    exit 1    the settings are wrong: log lines

Messages, their order and the exit codes are etcd's. Upstream: etcdmain.startEtcdOrProxyV2.
"""

# Most members are configured by flags, and a YAML parser is large.
__lazy_modules__ = ["etcdkit.embed.settings.config_file"]

import dataclasses
import errno
import logging
import os
import stat
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from etcdkit.base.disk.presence import exists
from etcdkit.base.disk.space import is_no_space
from etcdkit.base.display.passwords import hide_passwords
from etcdkit.base.go.duration import format_duration
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import build_logger, close_logger, log_fatal, log_info, log_warn
from etcdkit.cli.etcd.usage import USAGE, flags_text, version_text
from etcdkit.embed.log_setup import build_configured_logger
from etcdkit.embed.settings.config import V2_NOT_YET, Config
from etcdkit.embed.settings.config_file import ConfigFileExit, read_config_file
from etcdkit.embed.settings.errors import AdvertiseUrlsUnset, ConfigError, NotSupportedYet, ShadowedVariable, StartError
from etcdkit.embed.settings.flags import HelpWanted, ParsedServerFlags, UsageError, parse_arguments
from etcdkit.embed.settings.initial_cluster import check_before_resolving
from etcdkit.embed.settings.misspelled import refuse_misspelled_protection
from etcdkit.embed.settings.precedence import config_of_file, config_of_flags, with_default_cluster
from etcdkit.embed.settings.protection import (
    ROOT_PASSWORD_FLAG,
    add_trust,
    refuse_empty_root_password,
    refuse_ignored_protection,
)
from etcdkit.embed.settings.unsupported import refuse_unsupported
from etcdkit.embed.settings.validate import check_config, check_start
from etcdkit.embed.settings.variables import CONFIG_FILE_VARIABLE, add_variables

EXIT_OK: Final = 0
EXIT_REFUSED: Final = 1
EXIT_USAGE: Final = 2
DISK_ERRORS: Final = (errno.EIO, errno.EROFS, errno.EDQUOT)
# The image's launcher sets this. Unlike ETCD_DATA_DIR, it also applies beside a configuration file.
DEFAULT_DATA_DIR_VARIABLE: Final = "ETCDKIT_DEFAULT_DATA_DIR"

# Only the owner has access, as in etcd.
DATA_DIRECTORY_MODE: Final = 0o700
SHADOWED_TEXT: Final = (
    "conflicting environment variable is shadowed by corresponding command-line flag "
    "(either unset environment variable or disable flag))"
)
# Older systemd units repeat variables of their EnvironmentFile= as flags; etcd 3.4 was the first to refuse that.
SHADOWED_ADVICE: Final = "remove these flags from the command line; in a systemd unit it is the line ExecStart="
# A line of its own, because etcd's errors do not name the file.
FILE_REFUSED_TEXT: Final = "the error is in the configuration file"
LOADED_TEXT: Final = (
    "loaded server configuration, other configuration command line flags and environment variables "
    "will be ignored if provided"
)


class EarlyExit(Exception):
    """The program ends with this exit code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class Prepared:
    """A member that may be started. `log` is open; the caller that runs the member must close it."""

    def __init__(self, config: Config, log: logging.Logger, *, is_check: bool = False) -> None:
        self.config = config
        self.log = log
        self.is_check = is_check  # by --check: then no file has been created


def prepare(arguments: Sequence[str], environment: Mapping[str, str]) -> Prepared:
    """Read, check and log the settings; `arguments` begins with the program's name. Raise EarlyExit."""
    parsed = _read_arguments(arguments[1:])
    is_check = bool(parsed.values.get("check"))
    early = build_logger()  # for messages before the log settings are known
    try:
        config = _gather(parsed, arguments, environment, early)
        log = build_configured_logger(config, is_check=is_check)
    except ShadowedVariable as error:
        log_fatal(early, SHADOWED_TEXT, environment_variable=error.name)
        log_info(early, SHADOWED_ADVICE, flags=error.flags)
        raise EarlyExit(EXIT_REFUSED) from None
    except ConfigError as error:
        _refuse(early, arguments, error, path=_file_name(parsed, environment))
        raise EarlyExit(EXIT_REFUSED) from None
    finally:
        close_logger(early)
    for text, fields in parsed.warnings:
        log_warn(log, text, **fields)
    _log_overridden(config, log)
    if not config.data_dir:
        config = dataclasses.replace(config, data_dir=environment.get(DEFAULT_DATA_DIR_VARIABLE, ""))
    try:
        config = _check(config, arguments, log, path=_file_name(parsed, environment))
        _check_place(config, log, may_create=not is_check)
        return Prepared(config, log, is_check=is_check)
    except BaseException:
        close_logger(log)
        raise


def _log_overridden(config: Config, log: logging.Logger) -> None:
    """Log the settings that are accepted, but do not hold as they were given."""
    if config.enable_v2 and config.is_enable_v2_given and config.v2_deprecation != V2_NOT_YET:
        # Go's etcd refuses this. Releases of etcdkit have started with it.
        log_warn(
            log, "ignoring --enable-v2: --v2-deprecation turns the v2 API off", v2_deprecation=config.v2_deprecation
        )
    if config.metrics not in ("", "basic", "extensive"):
        log_warn(log, "--metrics is neither basic nor extensive; using basic", metrics=config.metrics)
    for name, wanted, used in (
        ("raft-read-timeout", config.raft_read_timeout_seconds, config.raft_read_seconds),
        ("raft-write-timeout", config.raft_write_timeout_seconds, config.raft_write_seconds),
    ):
        if wanted < used:
            log_info(log, f"{name} increased to minimum value: {format_duration(used)}")


def _read_arguments(arguments: Sequence[str]) -> ParsedServerFlags:
    try:
        return parse_arguments(arguments)
    except HelpWanted:
        print(USAGE, file=sys.stderr)
        print(flags_text())
        raise EarlyExit(EXIT_OK) from None
    except UsageError as error:
        print(error, file=sys.stderr)
        print(USAGE, file=sys.stderr)
        raise EarlyExit(EXIT_USAGE) from None


def _file_name(parsed: ParsedServerFlags, environment: Mapping[str, str]) -> str:
    return str(parsed.values.get("config-file") or environment.get(CONFIG_FILE_VARIABLE, ""))


def _gather(
    parsed: ParsedServerFlags, arguments: Sequence[str], environment: Mapping[str, str], log: logging.Logger
) -> Config:
    if parsed.positional:
        raise ConfigError(f"'{parsed.positional[0]}' is not a valid flag")
    if parsed.values.get("version"):
        behave_as = parsed.values.get("behave-as") or environment.get("ETCD_BEHAVE_AS", "")
        print(version_text(str(behave_as)), end="")
        raise EarlyExit(EXIT_OK)
    path = _file_name(parsed, environment)
    if path:
        of_file = _read_file(path, log)
        refuse_ignored_protection(parsed, environment, of_file)
        refuse_empty_root_password(of_file if ROOT_PASSWORD_FLAG in of_file.values else parsed, environment)
        refuse_misspelled_protection(of_file, environment)
        add_trust(parsed, environment, of_file)
        parsed.warnings += of_file.warnings
        return config_of_file(of_file)
    add_variables(parsed, environment, log)
    for name in parsed.ignored:
        log_warn(log, "flag is no longer supported; ignoring it", flag=f"-{name}")
    refuse_empty_root_password(parsed, environment)
    refuse_misspelled_protection(parsed, environment)
    return config_of_flags(parsed)


def _read_file(path: str, log: logging.Logger) -> ParsedServerFlags:
    try:
        return read_config_file(path)
    except ConfigFileExit as error:
        print(error, file=sys.stderr)
        log_info(log, FILE_REFUSED_TEXT, path=path)
        raise EarlyExit(EXIT_REFUSED) from None


def _refuse(log: logging.Logger, arguments: Sequence[str], error: ConfigError, *, path: str) -> None:
    log_info(log, "Running: ", args=hide_passwords(arguments))
    log_warn(log, "failed to verify flags", error=error)
    if isinstance(error, AdvertiseUrlsUnset):
        log_warn(log, "advertise client URLs are not set", error=error)
    if path:
        log_info(log, FILE_REFUSED_TEXT, path=path)
    if error.advice:
        log_info(log, error.advice)


def _check(config: Config, arguments: Sequence[str], log: logging.Logger, *, path: str) -> Config:
    """Return the completed settings. Raise EarlyExit."""
    fault = None if config.is_proxy else _find_start_fault(config)
    try:
        check_config(config)
        # An invalid setting is reported before one that is not supported.
        refuse_unsupported(config if fault is None else _without_faults(config))
    except ConfigError as error:
        _refuse(log, arguments, error, path=path)
        raise EarlyExit(EXIT_REFUSED) from None
    if path:
        log_info(log, LOADED_TEXT, path=path)
    log_info(log, "Running: ", args=hide_passwords(arguments))
    config, host = with_default_cluster(config)
    if host:
        log_info(log, "detected default host for advertise", host=host)
    if not config.data_dir:
        config = dataclasses.replace(config, data_dir=str(config.data_path))
        log_warn(log, "'data-dir' was empty; using default", data_dir=config.data_dir)
    if fault is not None:
        _fail(log, fault)
    return config


def _find_start_fault(config: Config) -> StartError | None:
    try:
        check_start(config)
    except StartError as error:
        return error
    return None


def _without_faults(config: Config) -> Config:
    """Return the settings without those that `check_start` checks."""
    return dataclasses.replace(
        config, listen_peer_urls=(), listen_client_urls=(), auto_compaction_retention="0", auth_token="simple"
    )


def _check_place(config: Config, log: logging.Logger, *, may_create: bool) -> None:
    try:
        _check_directory(config, log, may_create=may_create)
    except (StartError, NotSupportedYet) as error:
        _fail(log, error)


def _check_directory(config: Config, log: logging.Logger, *, may_create: bool) -> None:
    """Check the data directory: does the member exist, or may it be created, and is the directory writable?"""
    _check_listing(config.data_dir, log)
    has_wal, is_proxy = _has_wal(config), config.is_proxy
    if has_wal and is_proxy:
        log_fatal(log, "invalid datadir; both member and proxy directories exist")
        raise EarlyExit(EXIT_REFUSED)
    if has_wal or os.path.isdir(config.proxy_path):
        dir_type = "proxy" if is_proxy else "member"
        log_info(log, "server has been already initialized", data_dir=config.data_dir, dir_type=dir_type)
    _make_data_directory(config.data_dir, may_create=may_create)
    if exists(config.data_path):
        _warn_of_mode(config.data_dir, log)
    if not (has_wal or is_proxy or config.is_discovered):
        check_before_resolving(config)


def _check_listing(path: str, log: logging.Logger) -> None:
    try:
        os.listdir(path)
    except FileNotFoundError:
        pass
    except OSError as error:
        operation = "readdirent" if isinstance(error, NotADirectoryError) else "open"
        reason = f"{operation} {path}: {(error.strerror or str(error)).lower()}"
        log_fatal(log, "failed to list data directory", dir=path, error=reason)
        raise EarlyExit(EXIT_REFUSED) from None


def _has_wal(config: Config) -> bool:
    try:
        return config.has_wal
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise StartError(f"cannot read WAL directory: open {config.wal_path}: {reason}") from None


def _make_data_directory(path: str, *, may_create: bool) -> None:
    try:
        if may_create:
            os.makedirs(path, DATA_DIRECTORY_MODE, exist_ok=True)
        nearest = next(filter(exists, (Path(path), *Path(path).absolute().parents)))
        if not os.access(nearest, os.W_OK | os.X_OK):
            raise PermissionError(13, "Permission denied")
    except FileExistsError:
        raise StartError(f"cannot access data directory: mkdir {path}: not a directory") from None
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise StartError(f"cannot access data directory: mkdir {path}: {reason}") from None


def _warn_of_mode(path: str, log: logging.Logger) -> None:
    mode = os.stat(path).st_mode
    if stat.S_IMODE(mode) != DATA_DIRECTORY_MODE:
        log_warn(
            log,
            "check file permission",
            error=f'directory "{path}" exist, but the permission is "{stat.filemode(mode)}". The recommended '
            'permission is "-rwx------" to prevent possible unprivileged access to the data',
        )


def log_failed_start(log: logging.Logger, error: Exception, **fields: object) -> None:
    """Log etcd's two messages. Its "discovery failed" would hide that the disk or the files are the cause."""
    reason = str(error) or type(error).__name__
    is_disk = isinstance(error, StorageError) or is_no_space(error) or getattr(error, "errno", 0) in DISK_ERRORS
    log_warn(log, "failed to start etcd", error=reason)
    log_fatal(log, "cannot use the data directory" if is_disk else "discovery failed", error=reason, **fields)


def _fail(log: logging.Logger, error: Exception) -> None:
    log_failed_start(log, error)
    raise EarlyExit(EXIT_REFUSED)
