"""Config: paths, and the defaults behind zeros."""

import dataclasses
from pathlib import Path

import pytest

from etcdkit.embed.settings.config import Config


def test_paths() -> None:
    config = Config(name="m1")

    assert (config.data_path, config.wal_path) == (Path("m1.etcd"), Path("m1.etcd/member/wal"))
    assert Config(data_dir="d", wal_dir="w").wal_path == Path("w")


def test_what_follows_from_the_settings():
    config = Config(data_dir="d", heartbeat_interval_ms=50, election_timeout_ms=2000, quota_backend_bytes=7)

    assert (config.election_ticks, config.tick_seconds) == (40, 0.05)
    assert (config.quota_bytes, config.request_timeout_seconds) == (7, 9)


@pytest.mark.parametrize(
    ("name", "given", "kind"),
    [
        ("snapshot_count", 1e4, "int"),
        ("max_wals", None, "int"),
        ("memory_limit_bytes", 2e9, "int . None"),
        ("client_cert_auth", None, "bool"),
        ("unsafe_no_fsync", "false", "bool"),
        ("peer_skip_client_san_verification", 1, "bool"),
    ],
)
def test_a_value_of_another_type_is_refused_with_its_name(name, given, kind):
    with pytest.raises(TypeError, match=f"{name} must be {kind}, not {given!r}"):
        Config(**{name: given})


def test_a_member_is_there_when_its_log_is(tmp_path: Path) -> None:
    config = Config(data_dir=str(tmp_path))
    assert not config.has_wal
    config.wal_path.mkdir(parents=True)
    assert not config.has_wal
    (config.wal_path / "0000000000000000-0000000000000000.wal").touch()

    assert config.has_wal


@pytest.mark.parametrize(("given", "bytes_"), [(0, 2 << 30), (5, 5), (-1, 0)])
def test_quota(given: int, bytes_: int) -> None:
    assert Config(quota_backend_bytes=given).quota_bytes == bytes_


# Flag, the property that is used, and what 0 means: the real one's source says so, its help text not always.
ZEROS = (
    ("backend_batch_interval_seconds", "batch_interval_seconds", 1.0),
    ("backend_batch_limit", "batch_limit", 10_000),
    ("snapshot_count", "entries_per_snapshot", 100_000),
    ("snapshot_catchup_entries", "entries_kept", 5_000),
    ("compaction_batch_limit", "compaction_batch", 1_000),
    ("compaction_sleep_interval_seconds", "compaction_pause_seconds", 0.01),
    ("watch_progress_notify_interval_seconds", "progress_notify_seconds", 600.0),
    ("auth_token_ttl_seconds", "auth_token_seconds", 300),
    ("max_concurrent_streams", "streams_max", 4_294_967_295),
    ("grpc_keepalive_min_time_seconds", "ping_seconds_min", 300.0),
    ("grpc_keepalive_interval_seconds", "keepalive", (7200.0, 20.0)),
    ("grpc_keepalive_timeout_seconds", "keepalive", (7200.0, 20.0)),
)


@pytest.mark.parametrize(("field", "used", "usual"), ZEROS)
def test_zero_is_the_usual_value(field: str, used: str, usual: object) -> None:
    assert getattr(dataclasses.replace(Config(), **{field: 0}), used) == usual  # type: ignore[arg-type]
    given = getattr(dataclasses.replace(Config(), **{field: 7}), used)  # type: ignore[arg-type]
    assert given == 7 or 7 in given


def test_negative_durations_are_zeros() -> None:
    config = Config(watch_progress_notify_interval_seconds=-1.0, grpc_keepalive_timeout_seconds=-1.0)

    assert (config.progress_notify_seconds, config.keepalive) == (600.0, (7200.0, 20.0))


def test_a_request_is_no_longer_than_a_message_can_be() -> None:
    assert Config(max_request_bytes=(1 << 64) - 1).request_bytes_max == (1 << 32) - 1


def test_pings_keep_a_second_between_them() -> None:
    assert Config(grpc_keepalive_interval_seconds=0.1).keepalive == (1.0, 20.0)


def test_timeouts_follow_from_the_election() -> None:
    config = Config(heartbeat_interval_ms=50, election_timeout_ms=500)

    assert (config.election_ticks, config.tick_seconds, config.request_timeout_seconds) == (10, 0.05, 6.0)
