"""What clients of a watch stream see, response by response. Texts and ids as etcd 3.5 sends them."""

from etcdkit.pb import kv_pb2, rpc_pb2
from tests.unit.state.watch.fakes import Harness

NOPUT, NODELETE = rpc_pb2.WatchCreateRequest.NOPUT, rpc_pb2.WatchCreateRequest.NODELETE


def test_from_now_on() -> None:
    harness = Harness()
    harness.store.put(b"a", b"old")
    stream = harness.open()
    harness.create(stream)
    harness.settle()
    harness.store.put(b"a", b"1")
    harness.store.put(b"b", b"2")
    harness.store.delete(b"a")
    harness.settle()

    assert harness.lines(stream) == ["rev=2 w0 created", "rev=5 w0 put:a=1@3 delete:a@5"]


def test_from_a_past_revision() -> None:
    harness = Harness()
    for value in (b"1", b"2", b"3"):
        harness.store.put(b"a", value)
    stream = harness.open()
    harness.create(stream, start_revision=3)
    harness.settle()

    assert harness.lines(stream) == ["rev=4 w0 created", "rev=4 w0 put:a=2@3 put:a=3@4"]


def test_from_a_future_revision() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, start_revision=4)
    harness.settle()
    for value in (b"2", b"3"):
        harness.store.put(b"a", value)
        harness.settle()
    assert harness.lines(stream) == ["rev=1 w0 created"]
    harness.store.put(b"a", b"4")
    harness.settle()
    assert harness.lines(stream) == ["rev=4 w0 put:a=4@4"]


def test_future_revision_reached_inside_a_batch() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, start_revision=4)
    for value in (b"2", b"3", b"4", b"5"):
        harness.store.put(b"a", value)
    harness.settle()
    harness.store.put(b"a", b"6")
    harness.settle()

    assert harness.lines(stream) == ["rev=1 w0 created", "rev=5 w0 put:a=4@4 put:a=5@5", "rev=6 w0 put:a=6@6"]


def test_start_below_compaction() -> None:
    """Told where history begins, with no revision in the header; the id stays taken until the client lets it go."""
    harness = Harness()
    for _ in range(5):
        harness.store.put(b"a")
    harness.store.compact_revision = 4
    stream = harness.open()
    harness.create(stream, start_revision=3, watch_id=5)
    harness.settle()
    harness.create(stream, watch_id=5)
    harness.watches.cancel(stream, 5)
    harness.create(stream, watch_id=5)
    harness.settle()

    assert harness.lines(stream) == [
        "rev=6 w5 created",
        "rev=0 w5 canceled compact_revision=4",
        "rev=6 w-1 created canceled reason=mvcc: duplicate watch ID provided on the WatchStream",
        "rev=6 w5 canceled",
        "rev=6 w5 created",
    ]


def test_start_at_the_compacted_revision() -> None:
    harness = Harness()
    harness.store.put(b"a", b"1")
    harness.store.put(b"a", b"2")
    harness.store.compact_revision = 3
    stream = harness.open()
    harness.create(stream, start_revision=3)
    harness.settle()

    assert harness.lines(stream) == ["rev=3 w0 created", "rev=3 w0 put:a=2@3"]


def test_creations_that_fail() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"b", b"a")
    harness.create(stream, b"b", b"b")
    harness.create(stream, watch_id=3)
    harness.create(stream, watch_id=3)
    harness.create(stream, start_revision=-1)
    harness.watches.refuse(stream, "rpc error: code = PermissionDenied desc = etcdserver: permission denied")
    harness.settle()

    assert harness.lines(stream) == [
        "rev=1 w-1 created canceled reason=mvcc: watcher range is empty",
        "rev=1 w-1 created canceled reason=mvcc: watcher range is empty",
        "rev=1 w3 created",
        "rev=1 w-1 created canceled reason=mvcc: duplicate watch ID provided on the WatchStream",
        "rev=1 w-1 created canceled reason=etcdserver: mvcc: required revision has been compacted",
        "rev=1 w-1 created canceled reason=rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    ]
    assert harness.watches.watcher_count == 1


def test_ids_are_counted_up_past_those_taken() -> None:
    harness = Harness()
    stream = harness.open()
    for watch_id in (0, 1, -9, -1, 0, 4, 0, 0):
        harness.create(stream, watch_id=watch_id)
    harness.watches.cancel(stream, 0)
    harness.create(stream)
    harness.store.put(b"a")
    harness.settle()

    responses = harness.hear(stream)
    created = [response.watch_id for response in responses if response.created]
    assert created == [0, 1, -9, -1, 2, 4, 3, 5, 6]
    assert sorted(r.watch_id for r in responses if r.events) == [-9, -1, 1, 2, 3, 4, 5, 6]


def test_cancel() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.watches.cancel(stream, 0)
    harness.watches.cancel(stream, 0)
    harness.watches.cancel(stream, 77)
    harness.store.put(b"a")
    harness.settle()

    assert harness.lines(stream) == ["rev=1 w0 created", "rev=1 w0 canceled"]
    assert harness.watches.is_idle and not harness.store.is_watched


def test_cancel_while_catching_up_and_while_in_the_future() -> None:
    harness = Harness()
    harness.store.put(b"a")
    stream = harness.open()
    harness.create(stream, start_revision=1)
    harness.create(stream, start_revision=100)
    harness.watches.cancel(stream, 0)
    harness.watches.cancel(stream, 1)
    harness.settle()

    assert harness.lines(stream) == [
        "rev=2 w0 created",
        "rev=2 w1 created",
        "rev=2 w0 canceled",
        "rev=2 w1 canceled",
    ]
    assert harness.watches.is_idle


def test_ranges() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"b", b"d")
    harness.create(stream, b"b", b"\0")
    harness.create(stream, b"", b"\0")
    harness.create(stream, b"")
    for key in (b"a", b"b", b"c", b"d", b"\0"):
        harness.store.put(key)
    harness.settle()

    heard = {response.watch_id: [e.kv.key for e in response.events] for response in harness.hear(stream)[4:]}
    assert heard == {0: [b"b", b"c"], 1: [b"b", b"c", b"d"], 2: [b"a", b"b", b"c", b"d", b"\0"], 3: [b"\0"]}


def test_filters_and_previous_values() -> None:
    harness = Harness()
    harness.store.put(b"a", b"0")
    stream = harness.open()
    harness.create(stream, filters=[NOPUT], prev_kv=True)
    harness.create(stream, filters=[NODELETE, 9], prev_kv=True)
    harness.create(stream, filters=[NOPUT, NODELETE])
    harness.store.put(b"a", b"1")
    harness.store.delete(b"a")
    harness.store.put(b"a", b"2")
    harness.settle()
    live = harness.lines(stream)[3:]
    assert sorted(live) == ["rev=5 w0 delete:a@4(1)", "rev=5 w1 put:a=1@3(0) put:a=2@5"]

    harness.compact(3)
    harness.create(stream, prev_kv=True, start_revision=3)
    harness.settle()
    assert harness.lines(stream)[1:] == ["rev=5 w3 put:a=1@3 delete:a@4(1) put:a=2@5"]


def test_a_transaction_is_one_response() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"a", b"z")
    harness.store.put(b"c", b"0")
    harness.settle()
    harness.hear(stream)
    harness.store.write({b"a": b"1", b"b": b"2"}, [b"c"])
    harness.settle()

    (response,) = harness.hear(stream)
    assert [(e.type, e.kv.key, e.kv.mod_revision) for e in response.events] == [
        (kv_pb2.Event.PUT, b"a", 3),
        (kv_pb2.Event.PUT, b"b", 3),
        (kv_pb2.Event.DELETE, b"c", 3),
    ]
    assert response.events[2].kv == kv_pb2.KeyValue(key=b"c", mod_revision=3)


def test_fragments() -> None:
    """Only who asked for fragments gets a revision in pieces; all but the last say so."""
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"a", b"z", fragment=True)
    harness.create(stream, b"a", b"z")
    harness.store.write({b"k%d" % i: b"x" * 300_000 for i in range(5)})
    harness.settle()

    responses = harness.hear(stream)[2:]
    pieces = [(len(r.events), r.fragment) for r in responses if r.watch_id == 0]
    assert pieces == [(2, True), (2, True), (1, False)]
    assert [(len(r.events), r.fragment) for r in responses if r.watch_id == 1] == [(5, False)]
    keys = [event.kv.key for r in responses if r.watch_id == 0 for event in r.events]
    assert keys == [b"k0", b"k1", b"k2", b"k3", b"k4"]


def test_many_revisions_do_not_make_one_huge_response() -> None:
    harness = Harness()
    for _ in range(40):
        harness.store.put(b"a", b"x" * 100_000)
    stream = harness.open()
    harness.create(stream, start_revision=1)
    harness.settle()

    responses = harness.hear(stream)[1:]
    assert sum(len(response.events) for response in responses) == 40
    assert max(response.ByteSize() for response in responses) <= 1 << 20


def test_progress_request() -> None:
    harness = Harness()
    stream = harness.open()
    harness.watches.request_progress(stream)
    harness.create(stream)
    harness.store.put(b"b")
    harness.notify()
    harness.watches.request_progress(stream)
    harness.settle()

    assert harness.lines(stream) == ["rev=1 w-1", "rev=1 w0 created", "rev=2 w-1"]


def test_progress_request_waits_until_all_are_synced() -> None:
    """A bookmark is never ahead of events (etcd issue 15220)."""
    harness = Harness()
    harness.store.put(b"a", b"1")
    stream = harness.open()
    harness.create(stream, b"b")
    harness.create(stream, start_revision=2)
    harness.watches.request_progress(stream)
    harness.settle()

    assert harness.lines(stream) == ["rev=2 w0 created", "rev=2 w1 created", "rev=2 w1 put:a=1@2", "rev=2 w-1"]


def test_progress_request_waits_for_a_slow_stream() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.take()
    harness.watches.block(stream)
    harness.store.put(b"a", b"1")
    harness.notify()
    harness.watches.request_progress(stream)
    harness.settle()
    assert harness.lines(stream) == ["rev=1 w0 created"]
    harness.watches.unblock(stream)
    harness.settle()
    assert harness.lines(stream) == ["rev=2 w0 put:a=1@2", "rev=2 w-1"]


def test_progress_notifications() -> None:
    """Every interval, for those who asked, unless events came meanwhile; not for who waits for the future."""
    harness = Harness(progress_interval_seconds=10.0)
    stream = harness.open()
    harness.create(stream, progress_notify=True)
    harness.create(stream, b"b", progress_notify=True, start_revision=100)
    harness.create(stream, b"c")
    harness.watches.tick(0.0)
    harness.watches.tick(9.0)
    harness.settle()
    assert len(harness.hear(stream)) == 3
    harness.watches.tick(11.0)
    harness.settle()
    assert harness.lines(stream) == ["rev=1 w0"]
    harness.store.put(b"a")
    harness.settle()
    harness.hear(stream)
    harness.watches.tick(22.0)
    harness.settle()
    assert harness.lines(stream) == []
    harness.watches.tick(33.0)
    harness.settle()
    assert harness.lines(stream) == ["rev=2 w0"]


def test_a_thousand_alike_watchers_are_one_item() -> None:
    harness = Harness()
    stream = harness.open()
    for _ in range(1000):
        harness.create(stream)
    harness.settle()
    harness.hear(stream)
    harness.store.put(b"a", b"x")
    harness.notify()
    ((_, items),) = harness.watches.take_output()

    assert len(items) == 3  # ids of zero, two and three bytes
    joined = b"".join(item if isinstance(item, bytes) else b"".join(item.messages()) for item in items)
    single = b"".join(message for item in items for message in item.messages())  # type: ignore[union-attr]
    assert joined == single


def test_blocked_stream_misses_nothing() -> None:
    """Nothing is made for a blocked stream; when it can read again it is told all, from memory."""
    harness = Harness()
    slow, quick = harness.open(), harness.open()
    for stream in (slow, quick):
        harness.create(stream)
        harness.create(stream, b"a", b"c")
    harness.take()
    harness.watches.block(slow)
    for value in (b"1", b"2", b"3"):
        harness.store.put(b"a", value)
        harness.settle()
    assert len(harness.hear(slow)) == 2
    assert len(harness.hear(quick)) == 2 + 6
    assert harness.watches.unsynced_count == 2
    harness.watches.unblock(slow)
    harness.settle()
    assert sorted(harness.lines(slow)) == [
        "rev=4 w0 put:a=1@2 put:a=2@3 put:a=3@4",
        "rev=4 w1 put:a=1@2 put:a=2@3 put:a=3@4",
    ]
    assert harness.store.reads == 0
    assert harness.watches.unsynced_count == 0


def test_watch_created_on_a_lagging_stream() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.take()
    harness.watches.block(stream)
    harness.store.put(b"a", b"1")
    harness.settle()
    harness.create(stream)
    harness.create(stream, start_revision=2)
    harness.store.put(b"a", b"2")
    harness.settle()
    harness.watches.unblock(stream)
    harness.settle()
    harness.store.put(b"a", b"3")
    harness.settle()

    heard: dict[int, list[int]] = {}
    for response in harness.hear(stream):
        heard.setdefault(response.watch_id, []).extend(event.kv.mod_revision for event in response.events)
    assert heard == {0: [2, 3, 4], 1: [3, 4], 2: [2, 3, 4]}


def test_slow_stream_overtaken_by_compaction() -> None:
    """What memory no longer holds and the store compacted is gone: the watcher is told so."""
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.take()
    harness.watches.block(stream)
    for _ in range(25_000):  # more than the backlog keeps
        harness.store.put(b"a")
    harness.settle()
    harness.compact(20_000)
    harness.pass_time()
    harness.watches.unblock(stream)
    harness.settle()

    assert harness.lines(stream) == ["rev=1 w0 created", "rev=0 w0 canceled compact_revision=20000"]
    assert harness.watches.is_idle


def test_large_event_for_many_watchers_of_a_stream() -> None:
    """The outbox stays bounded; every watcher is told in the end, once."""
    harness = Harness()
    stream = harness.open()
    for _ in range(30):
        harness.create(stream)
    harness.settle()
    harness.hear(stream)
    harness.store.put(b"a", b"x" * 1_000_000)
    harness.store.put(b"a", b"y" * 1_000_000)
    harness.notify()
    largest = 0
    while True:
        outputs = harness.watches.take_output()
        for _, items in outputs:
            messages = [m for item in items for m in ([item] if isinstance(item, bytes) else item.messages())]
            largest = max(largest, sum(map(len, messages)))
            harness.told[stream] += map(rpc_pb2.WatchResponse.FromString, messages)
        harness.watches.check_invariants()
        if not harness.watches.has_work:
            break
        harness.watches.sync_step()

    heard: dict[int, list[bytes]] = {}
    for response in harness.hear(stream):
        heard.setdefault(response.watch_id, []).extend(event.kv.value[:1] for event in response.events)
    assert heard == {watch_id: [b"x", b"y"] for watch_id in range(30)}
    assert largest < 6 << 20


def test_large_batches_for_many_interests_come_a_part_at_a_time() -> None:
    """Each interest has bodies of its own here; they are not all made at once, and nobody misses one."""
    harness = Harness()
    streams = [harness.open() for _ in range(40)]
    for number, stream in enumerate(streams):
        harness.create(stream, b"a", b"b%d" % number)
    harness.settle()
    for stream in streams:
        harness.hear(stream)
    for _ in range(2):
        harness.store.put(b"a", b"x" * 500_000)

    harness.notify()
    at_once = harness.watches.take_output()

    assert 0 < len(at_once) < 20
    for stream_id, items in at_once:
        for item in items:
            assert not isinstance(item, bytes)
            harness.told[stream_id] += map(rpc_pb2.WatchResponse.FromString, item.messages())
    harness.settle()
    for stream in streams:
        heard = [event.kv.mod_revision for response in harness.hear(stream) for event in response.events]
        assert heard == [2, 3]


def test_closed_streams_leave_nothing() -> None:
    harness = Harness()
    harness.store.put(b"a")
    stream = harness.open()
    harness.create(stream)
    harness.create(stream, start_revision=1)
    harness.create(stream, start_revision=100, progress_notify=True)
    harness.watches.block(stream)
    harness.watches.close_stream(stream)
    assert harness.watches.take_output() == []
    harness.settle()

    assert harness.watches.is_idle and harness.watches.stream_count == 0 and not harness.watches.has_work


def test_idle_hub_follows_the_store() -> None:
    harness = Harness()
    stream = harness.open()
    harness.store.put(b"a", b"1")
    harness.store.put(b"a", b"2")
    assert harness.store.pending == []
    harness.create(stream)
    harness.store.put(b"a", b"3")
    harness.settle()

    assert harness.lines(stream) == ["rev=3 w0 created", "rev=4 w0 put:a=3@4"]


def test_after_a_snapshot_everybody_goes_on_where_he_stood() -> None:
    """Changes that came with a snapshot are read from the store (etcd issue 15271); future ones stay future (20221)."""
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.create(stream, start_revision=5)
    harness.settle()
    harness.hear(stream)
    for value in (b"2", b"3"):
        harness.store.put(b"a", value)
    harness.store.take_changes()
    harness.watches.restore()
    harness.settle()
    assert harness.lines(stream) == ["rev=3 w0 put:a=2@2 put:a=3@3"]
    for value in (b"4", b"5"):
        harness.store.put(b"a", value)
        harness.settle()
    assert sorted(harness.lines(stream)) == ["rev=4 w0 put:a=4@4", "rev=5 w0 put:a=5@5", "rev=5 w1 put:a=5@5"]


def test_new_watch_on_a_stream_that_needs_several_steps() -> None:
    """It joins its stream only when the stream is level: earlier it would be told what it did not ask for."""
    harness = Harness()
    stream = harness.open()
    harness.create(stream)
    harness.take()
    harness.watches.block(stream)
    for _ in range(8):
        harness.store.put(b"a", b"x" * 1_300_000)
        harness.notify()
    harness.create(stream)
    harness.watches.unblock(stream)
    harness.settle()
    harness.store.put(b"a")
    harness.settle()

    heard: dict[int, list[int]] = {}
    for response in harness.hear(stream):
        heard.setdefault(response.watch_id, []).extend(event.kv.mod_revision for event in response.events)
    assert heard == {0: [2, 3, 4, 5, 6, 7, 8, 9, 10], 1: [10]}


def test_future_revision_reached_while_the_stream_lags() -> None:
    harness = Harness()
    stream = harness.open()
    harness.create(stream, b"b")
    harness.create(stream, start_revision=3)
    harness.take()
    harness.watches.block(stream)
    for value in (b"2", b"3", b"4"):
        harness.store.put(b"a", value)
        harness.notify()
    harness.watches.unblock(stream)
    harness.settle()

    assert harness.lines(stream)[2:] == ["rev=4 w1 put:a=3@3 put:a=4@4"]


def test_changes_that_nobody_watched_are_read_from_the_store() -> None:
    """A slow stream without watchers keeps the backlog open; it must not claim revisions that went by unrecorded."""
    harness = Harness()
    slow, stream = harness.open(), harness.open()
    harness.create(slow)
    harness.take()
    harness.watches.block(slow)
    harness.watches.cancel(slow, 0)
    for value in (b"2", b"3"):
        harness.store.put(b"a", value)
    harness.create(stream, start_revision=2)
    harness.settle()

    assert harness.lines(stream) == ["rev=3 w0 created", "rev=3 w0 put:a=2@2 put:a=3@3"]


def test_changes_given_while_nobody_watched_are_read_from_the_store() -> None:
    harness = Harness()
    slow, stream = harness.open(), harness.open()
    harness.create(slow)
    harness.take()
    harness.watches.block(slow)
    harness.store.put(b"a", b"2")
    harness.watches.cancel(slow, 0)
    harness.notify()
    harness.create(stream, start_revision=2)
    harness.settle()

    assert harness.lines(stream) == ["rev=2 w0 created", "rev=2 w0 put:a=2@2"]


def test_stream_closed_with_output_left_does_not_lag_for_ever() -> None:
    harness = Harness()
    stream, other = harness.open(), harness.open()
    for each in (stream, other):
        harness.create(each)
    harness.store.put(b"a", b"x" * 1_300_000)
    harness.notify()
    harness.watches.close_stream(stream)
    for _ in range(5):
        harness.store.put(b"a", b"x" * 1_300_000)
    harness.notify()
    harness.watches.check_invariants()
    harness.settle()
    assert harness.watches.unsynced_count == 0


def test_the_shortest_progress_interval_is_not_doubled_by_its_jitter() -> None:
    harness = Harness(progress_interval_seconds=0.1)
    stream = harness.open()
    harness.create(stream, progress_notify=True)
    for tick in range(21):
        harness.watches.tick(tick / 10)
    harness.settle()

    assert harness.lines(stream) == ["rev=1 w0 created"] + ["rev=1 w0"] * 20


def test_large_values_reach_the_transport_without_a_copy() -> None:
    for count, size in ((1, 5000), (3, 5000), (3, 500_000)):
        harness = Harness()
        harness.store.put(b"a", bytes(size))
        harness.create(harness.open(), prev_kv=True)
        harness.settle()
        for _ in range(count):
            harness.store.put(b"a", bytes(size))
        changes = harness.store.take_changes()
        harness.watches.notify(changes)
        ((_, items),) = harness.watches.take_output()
        sent = {id(piece) for item in items for piece in item.tail}
        events = [e for item in items for e in rpc_pb2.WatchResponse.FromString(item.messages()[0]).events]

        assert all(id(change.kv_bytes) in sent for change in changes)
        assert [(len(event.kv.value), len(event.prev_kv.value)) for event in events] == [(size, size)] * count


def test_the_headers_of_a_catch_up_are_never_ahead_of_its_events():
    harness = Harness()
    for _ in range(1100):
        harness.store.put(b"a")
    harness.store.put(b"other")
    stream = harness.open()
    harness.create(stream, start_revision=2)
    harness.settle()

    _, *responses = harness.hear(stream)
    assert [(each.header.revision, each.events[-1].kv.mod_revision) for each in responses] == [
        (1001, 1001),
        (1102, 1101),
    ]
