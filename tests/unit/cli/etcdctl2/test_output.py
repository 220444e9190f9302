"""Bytes that were typed come out as they went in."""

import io
import os
import sys

import pytest

from etcdkit.cli.etcdctl2.output import print_error, print_line


def test_broken_text_is_written_all_the_same(monkeypatch: pytest.MonkeyPatch) -> None:
    out, err = io.BytesIO(), io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(out))
    monkeypatch.setattr(sys, "stderr", io.TextIOWrapper(err))
    print_line(os.fsdecode(b"\xff\xc3\xa9"))
    print_error("half a pair: \ud83d")
    assert (out.getvalue(), err.getvalue()) == (b"\xff\xc3\xa9\n", b"half a pair: ?\n")
