"""HTTP/2 sessions and the memory budget: what is counted, what waits, and which streams are ended."""

import random

import pytest

from etcdkit.transport.flow.stalls import IDLE_CHECKS_MAX
from tests.support.patience import wait_until
from tests.support.transport import wire
from tests.support.transport.by_hand import MIB, fill, in_use
from tests.support.transport.pair import IS_SERVER_ON_H2, Pair, Recorder

INTERNAL_ERROR, REFUSED_STREAM = 2, 7


def check_stalls(pair, count=IDLE_CHECKS_MAX + 1):
    return sum(len(pair.budget.stalls.check()) for _ in range(count))


def test_uploads_of_all_connections_wait_until_earlier_ones_are_answered():
    handled = []
    first = Pair(unary=handled.append, budget_bytes=16 * MIB)
    first.budget.reserve.limit_bytes = 0
    pairs = [first, *(Pair(beside=first) for _ in range(4))]
    calls = [pair.start(bytes(200_000)) for pair in pairs for _ in range(10)]

    for _ in calls:
        for pair in pairs:
            pair.exchange()
        assert 1 <= len(handled) <= 5
        handled.pop(0).respond(b"done")
    for pair in pairs:
        pair.exchange()

    assert [call.message for call in calls] == [b"done"] * 50
    assert not in_use(first.budget)


def test_a_small_call_passes_when_all_pools_are_full():
    pair = Pair(unary=lambda call: call.respond(call.message))
    for pool in pair.budget.pools:
        fill(pair.budget, pool.kind)

    assert pair.unary(bytes(5000)).message == bytes(5000)


@pytest.mark.parametrize("seed", range(10))
def test_accounts_return_to_zero_however_calls_end(seed):
    rng, handled, calls = random.Random(seed), [], []
    shared = bytes(50_000)

    def open_stream(call):
        for _ in range(3):
            call.write([b"", shared, bytes(rng.choice([0, 20_000]))])
        return Recorder()

    pair = Pair(unary=handled.append, stream=open_stream, budget_bytes=4 * MIB)
    for _ in range(100):
        body = bytes(rng.choice([0, 100, 20_000, 300_000]))
        if rng.random() < 0.7:
            calls.append(pair.start(body))
        else:
            calls.append(pair.start(None, b"/s/Stream"))
            calls[-1].write(body)
        if handled and rng.random() < 0.5:
            handled.pop().respond([shared] * rng.choice([1, 50]))
        if rng.random() < 0.2:
            rng.choice(calls).reset()
        rng.choice([pair.server.pause_writing, pair.server.resume_writing, pair.exchange])()
        check_stalls(pair, 2)
        pair.server.check_invariants()
    assert in_use(pair.budget)

    pair.server.connection_lost(None)
    for call in handled:
        call.fail(1, "")

    assert not in_use(pair.budget) and not pair.budget.stalls.connections


def open_unread_streams(sizes_mib):
    """The pool of streams has 16 MiB, and there is no reserve."""
    sizes = iter(sizes_mib)

    def write(call):
        for _ in range(100 * next(sizes)):
            call.write(bytes(MIB // 100))
        return Recorder()

    pair = Pair(unary=lambda call: call.respond(b"ok"), stream=write, budget_bytes=128 * MIB)
    pair.budget.reserve.limit_bytes = 0
    streams = [pair.start(None, b"/s/Stream") for _ in sizes_mib]
    for stream in streams:
        stream.pause_reading()
    pair.exchange()
    return pair, streams


def test_the_largest_stalled_stream_is_ended_once_another_call_needs_its_memory():
    pair, streams = open_unread_streams([1, 15, 1])
    assert check_stalls(pair, 100) == 0
    glitches = pair.server.conduct.glitch_count  # the client's SETTINGS

    claim = pair.budget.common.streams.claim(5 * MIB, list)
    assert check_stalls(pair, 100) == 1
    pair.exchange()

    assert claim.is_granted
    assert [stream.error for stream in streams] == [0, INTERNAL_ERROR, 0]
    assert pair.unary(b"").message == b"ok" and pair.server.conduct.glitch_count == glitches


@pytest.mark.parametrize("pause", range(1, IDLE_CHECKS_MAX + 2))
def test_a_slow_reader_is_not_stalled(pause):
    pair, [stream] = open_unread_streams([15])
    assert pair.budget.common.streams.claim(5 * MIB, list).is_waiting

    ended = 0
    for _ in range(5):
        ended += check_stalls(pair, pause)
        pair.server.data_received(wire.frame(wire.WINDOW_UPDATE, 0, stream.id, (1000).to_bytes(4)))

    assert ended == (pause > IDLE_CHECKS_MAX)


def begin_upload(pair, stream_id, sent_bytes=16_379):
    """Announce 2 MiB, and send the start."""
    start = wire.data(stream_id, b"\0\0\x20\0\0" + bytes(sent_bytes), end=False)
    pair.server.data_received(wire.headers(stream_id, wire.request_fields(b"/s/Unary")) + start)


@pytest.fixture
def small():
    """It has room for two such uploads."""
    return Pair(unary=lambda call: call.respond(b"ok"), stream=Recorder().opened, budget_bytes=16 * MIB)


def test_an_announced_size_gets_no_grant(small):
    begin_upload(small, 1, sent_bytes=100)
    assert not small.budget.uploads.used_bytes


@pytest.mark.parametrize(("bytes_per_check", "is_ended"), [(0, True), (100, True), (4000, False)])
def test_an_upload_that_barely_moves_loses_its_grant_to_a_waiting_one(small, bytes_per_check, is_ended):
    begin_upload(small, 1)
    begin_upload(small, 3)
    small.budget.reserve.limit_bytes = 0  # or one more would pass
    other = Pair(beside=small)
    call = other.unary(bytes(2_000_000))
    assert call.message is None

    for _ in range(2 * IDLE_CHECKS_MAX):
        small.server.data_received(wire.data(1, bytes(bytes_per_check), end=False))
        check_stalls(small, 1)
        other.exchange()

    assert (call.message == b"ok", small.budget.stalls.ended_total) == (is_ended, is_ended) and small.server.alive


def test_uploads_without_a_user_wait_only_for_each_other(small):
    small.budget.lacks_token = lambda headers: (b"token", b"valid") not in headers
    for stream_id in (1, 3, 5):
        begin_upload(small, stream_id)

    assert Pair(beside=small).unary(bytes(2_000_000), metadata=[(b"token", b"valid")]).message == b"ok"
    assert small.budget.anonymous.waiting_count == 2


def test_a_client_that_was_prompt_passes_a_full_pool():
    known = Pair(unary=lambda call: call.respond(b"ok"), budget_bytes=128 * MIB)
    wait_until(lambda: known.unary(bytes(MIB)) and known.server.accounts.uploads.is_prompt is True, "a quick upload")
    fill(known.budget, "uploads")

    assert Pair(beside=known).unary(bytes(MIB)).message is None
    assert known.unary(bytes(MIB)).message == b"ok"


@pytest.mark.parametrize("path", [b"/s/Unary", b"/s/Stream"])
def test_a_frame_may_follow_the_acknowledgement_of_narrow_windows(small, path):
    fill(small.budget, "calls")
    for stream_id in range(1, 11, 2):
        begin_upload(small, stream_id, sent_bytes=10_000)
    small.server.data_received(wire.headers(11, wire.request_fields(path)))
    assert wire.SETTINGS in [frame[0] for frame in wire.frames_of(b"".join(small.to_client.written))]

    small.server.data_received(wire.frame(wire.SETTINGS, 1, 0))
    updated = [it[2] for it in wire.frames_of(b"".join(small.to_client.written)) if it[0] == wire.WINDOW_UPDATE]
    small.server.data_received(wire.data(11, wire.message(bytes(16_379))))

    assert (11 in updated) == (path == b"/s/Stream" and not IS_SERVER_ON_H2)  # nghttp2 needs that update
    assert small.methods[path].messages_received == 1 and small.server.alive
    assert wire.RST_STREAM not in [frame[0] for frame in wire.frames_of(b"".join(small.to_client.written))]


def test_responses_that_cannot_wait_are_bounded_over_all_connections():
    handled = []
    first = Pair(unary=handled.append, budget_bytes=16 * MIB)
    pairs, calls = [first, *(Pair(beside=first) for _ in range(9))], []
    for pair in pairs:
        calls += [pair.unary(b"") for _ in range(10)]
        pair.server.pause_writing()

    for call in handled:
        call.respond(bytes(MIB))
    assert first.budget.responses.used_bytes // MIB == 43  # just below the budget, the reserve and the overdraft

    for pair in pairs:
        pair.server.resume_writing()
        pair.exchange()
    assert [call.error for call in calls] == [0] * 43 + [INTERNAL_ERROR] * 57
    assert all(pair.server.alive for pair in pairs) and not in_use(first.budget)


def test_one_huge_response_ends_no_other():
    sizes = iter([100 * MIB, 3 * MIB, 3 * MIB])
    pair = Pair(unary=lambda call: call.respond(bytes(next(sizes))), budget_bytes=16 * MIB)
    pair.server.pause_writing()
    for _ in range(3):
        pair.unary(b"")

    assert pair.budget.lists.used_bytes // MIB == 106 and pair.to_client.reading


def test_calls_are_refused_only_beyond_a_whole_budget_and_only_for_their_connection():
    handled = []
    flood = Pair(unary=handled.append, budget_bytes=MIB)
    calls = [flood.unary(b"") for _ in range(700)]
    accepted = len(handled)
    assert 450 < accepted < 600 and {call.error for call in calls[accepted:]} == {REFUSED_STREAM}
    assert not Pair(beside=flood).unary(b"").error and len(handled) == accepted + 1

    for call in handled:
        call.respond(b"")
    flood.exchange()

    assert not flood.unary(b"").error and len(handled) == accepted + 2
