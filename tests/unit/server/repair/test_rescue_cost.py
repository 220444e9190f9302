"""The work of a rescue grows with the store and the damage, not with their product."""

import sys

import pytest

from tests.support.server.short_log import look, write_member
from tests.support.storage.stored import change_in_place

pytestmark = pytest.mark.slow


def count_calls(folder, entry_count):
    """Return the calls of Python functions in a rescue of a store with every 20th value corrupt."""
    whole = write_member(folder, count=entry_count)
    for index in range(20, entry_count - 10, 20):
        change_in_place(folder / "member/snap/db", b"<%d>" % index * 100, b"[%d]" % index * 100)
    calls = 0

    def count(frame, event, argument):
        nonlocal calls
        calls += event == "call"

    sys.setprofile(count)
    try:
        records, rescued = look(folder)
    finally:
        sys.setprofile(None)
    assert records == whole and not rescued.missing
    return calls


def test_ten_times_the_job_takes_at_most_twelve_times_the_calls(tmp_path):
    assert count_calls(tmp_path / "large", 2000) < 12 * count_calls(tmp_path / "small", 200)
