"""Paused streams get their turns in order, and a round does a limited amount of work."""

from __future__ import annotations

from collections.abc import Callable

from etcdkit.api.v3.paused_streams import WORK_MAX, PausedStreams, Resume


class Timers(list[Callable[[], None]]):
    def call_soon(self, callback: Callable[[], None]) -> None:
        self.append(callback)

    def call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        self.append(callback)


def test_a_stalled_stream_goes_to_the_end_and_much_work_ends_a_round() -> None:
    timers, asked = Timers(), list[str]()
    paused = PausedStreams(timers)

    def pause(name: str, work: int) -> Resume:
        def resume() -> int:
            asked.append(name)
            return work

        paused.add("connection", resume)
        return resume

    stalled, _, gone, _ = pause("stalled", 0), pause("large", WORK_MAX), pause("gone", 1), pause("small", 1)
    timers.pop()()
    assert asked == ["stalled", "large"]
    paused.discard("connection", gone)
    timers.pop()()
    assert asked[2:] == ["small", "stalled"]
    paused.discard("connection", stalled)
    timers.pop()()
    assert not timers and not paused.has_any("connection")
