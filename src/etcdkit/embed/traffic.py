"""Builds a member's `Traffic` from its settings."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from etcdkit.api.traffic.audit import AuditLog
from etcdkit.api.traffic.audit_file import AuditFile, open_output
from etcdkit.api.traffic.limits import ClientLimits, Exemptions
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.base.log.rotation import LogRotation
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.server import Server


@contextmanager
def checking_traffic(config: Config) -> Iterator[None]:
    """Raise StartError for unusable settings, before the start in the block changes the data directory."""
    try:
        Exemptions(config.client_limit_exempt)
    except ValueError as error:
        raise StartError(f"invalid --client-limit-exempt: {error}; a network is written as 10.0.0.0/8") from None
    path = Path(config.audit_log)
    with ExitStack() as stack:
        # A new member creates its folders first: they are private, and that of the log must be empty.
        folders = () if config.has_wal else (config.data_path, config.wal_path)
        if config.audit_log and not any(path.resolve().is_relative_to(folder.resolve()) for folder in folders):
            try:
                # It stays open during the start, because the reader of a pipe exits when the last writer closes.
                stack.callback(open_output(path, LogRotation()).close)
            except OSError as error:
                raise _cannot_open(config, error) from None
        yield


def build_traffic(server: Server, config: Config) -> Traffic:
    loop, limits, audit = server.environment.loop, None, None
    if config.client_limit_requests or config.client_limit_bytes:
        limits = ClientLimits(
            loop,
            requests_per_second=config.client_limit_requests,
            bytes_per_second=config.client_limit_bytes,
            is_by_user=config.client_limit_by == "user",
            exempt=config.client_limit_exempt,
        )
    if config.audit_log:
        rotation = LogRotation(
            max_size_megabytes=config.audit_log_max_megabytes, max_backups=config.audit_log_max_backups
        )
        audit = AuditLog(
            AuditFile(Path(config.audit_log), rotation, server.log, (config.member_path, config.wal_path)),
            loop,
            has_reads=config.audit_log_reads,
        )
        server.state.lessor.on_revoke = audit.note_lease_end
    return Traffic(loop.time, limits, audit)


def open_audit_log(traffic: Traffic, config: Config) -> None:
    """Raise StartError: a member that shall be audited does not serve without its log."""
    if traffic.audit is not None:
        try:
            traffic.audit.file.open()
        except OSError as error:
            raise _cannot_open(config, error) from None


def _cannot_open(config: Config, error: OSError) -> StartError:
    return StartError(f"cannot open --audit-log {config.audit_log}: {error.strerror or error}")


def refresh_traffic(source: MetricsSource, traffic: Traffic) -> None:
    if traffic.audit is not None:
        file = traffic.audit.file
        source.audit_lines_dropped_total = {("slow",): file.overflowed_lines, ("error",): file.failed_lines}
    if traffic.limits is not None:
        source.client_requests_limited_total = {(name,): n for name, n in traffic.limits.refused_totals.items()}
