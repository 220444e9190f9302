"""Settings of a server: what 0 and negative numbers mean, as in etcd."""

from typing import Any

import pytest

from etcdkit.server.settings import MESSAGE_BYTES_MAX, QUOTA_BACKEND_BYTES_DEFAULT, ServerSettings


def test_the_defaults() -> None:
    settings = ServerSettings()

    assert (settings.election_ticks, settings.tick_seconds, settings.election_timeout_seconds) == (10, 0.1, 1.0)
    assert settings.request_timeout_seconds == 7.0
    assert settings.quota_bytes == QUOTA_BACKEND_BYTES_DEFAULT


@pytest.mark.parametrize(
    ("name", "value", "meaning", "expected"),
    [
        ("quota_backend_bytes", -1, "quota_bytes", 0),
        ("quota_backend_bytes", 5, "quota_bytes", 5),
        ("max_request_bytes", MESSAGE_BYTES_MAX + 1, "request_bytes_max", MESSAGE_BYTES_MAX),
        ("snapshot_count", 0, "entries_per_snapshot", 100_000),
        ("snapshot_catchup_entries", 0, "entries_kept", 5_000),
        ("compaction_batch_limit", -1, "compaction_batch", 1_000),
        ("compaction_sleep_interval_seconds", 0.0, "compaction_pause_seconds", 0.01),
        ("watch_progress_notify_interval_seconds", 0.0, "progress_notify_seconds", 600.0),
        ("auth_token_ttl_seconds", 0, "auth_token_seconds", 300),
        ("election_timeout_ms", 3_000, "request_timeout_seconds", 11.0),
    ],
)
def test_the_value_in_use(name: str, value: Any, meaning: str, expected: float) -> None:
    assert getattr(ServerSettings(**{name: value}), meaning) == expected
