"""A watch across silences and lost streams, on virtual time."""

from math import inf

import pytest

from etcdkit import Compacted, EtcdError, InvalidAuthToken, PermissionDenied, Restored
from etcdkit.client.core.watch import WatchState
from etcdkit.pb import rpc_pb2 as rpc


def header(revision, cluster=1):
    return rpc.ResponseHeader(revision=revision, cluster_id=cluster)


class Player:
    """Gives a watch the inputs of a script, such as "created 5, events 6 7, lost". Its methods are the words."""

    def __init__(self, script, *, since=0, endpoints=3, is_supervised=True):
        self.now = 0
        self.state = WatchState(rpc.WatchCreateRequest(key=b"k", start_revision=since), endpoints, can_log_in=True)
        if is_supervised:
            self.state.supervise(rpc.ResponseHeader())
        self.state.create_request(0)
        for word, *numbers in map(str.split, script.split(",")):
            getattr(self, word)(*map(int, numbers))

    def respond(self, **fields):
        self.state.note_response(rpc.WatchResponse(**fields), self.now)

    def created(self, *numbers):
        self.respond(header=header(*numbers), created=True)

    def events(self, *revisions, **more):
        self.respond(header=header(revisions[-1]), events=[{"kv": {"mod_revision": n}} for n in revisions], **more)

    def fragment(self, *revisions):
        self.events(*revisions, fragment=True)

    def notified(self, revision):
        self.respond(header=header(revision))

    def progress(self, revision):
        self.respond(header=header(revision), watch_id=-1)

    def compacted(self, revision):
        self.respond(canceled=True, compact_revision=revision)

    def verified(self, *numbers):
        self.state.note_verified(header(*numbers), self.now)

    def lost(self):
        self.state.note_loss(EtcdError(), self.now)
        self.state.create_request(self.now)

    def silence(self, is_healthy=False):
        self.now = self.state.due
        try:
            self.state.note_silence(self.now, is_healthy=is_healthy)
        except EtcdError:
            self.lost()

    def healthy(self):
        self.silence(is_healthy=True)

    def close(self):
        self.state.close()


@pytest.mark.parametrize(
    ("script", "phase", "outputs"),
    [
        ("created 5, events 6", "OPEN", "EVENTS"),
        ("lost, silence, created 5", "OPEN", ""),
        ("created 5, silence", "PROBING", ""),
        ("created 5, silence, progress 5", "OPEN", "PROGRESS"),
        ("created 5, silence, lost", "CONNECTING", "DISCONNECTED"),
        ("created 5, silence, silence", "CHECKING", ""),
        ("created 5, silence, silence, healthy", "OPEN", ""),
        ("created 5, silence, silence, silence", "CONNECTING", "DISCONNECTED"),
        ("created 5, lost, lost, created 5, events 6", "OPEN", "DISCONNECTED RECONNECTED EVENTS"),
        ("created 5, events 7, lost, created 6", "VERIFYING", "EVENTS DISCONNECTED"),
        ("created 5, lost, created 4, verified 5", "OPEN", "DISCONNECTED RECONNECTED"),
        ("created 5, lost, created 4, verified 4", "CLOSED", "DISCONNECTED ENDED"),
        ("created 5, lost, created 4, lost, created 4", "VERIFYING", "DISCONNECTED DISCONNECTED"),
        ("created 5, lost, created 9 2, verified 9 2", "CLOSED", "DISCONNECTED ENDED"),  # another cluster
        ("created 5, lost, created 0 0", "OPEN", "DISCONNECTED RECONNECTED"),  # a proxy
        ("created 5, compacted 9", "CLOSED", "ENDED"),
        ("close, created 5", "CLOSED", ""),
    ],
)
def test_transitions(script, phase, outputs):
    state = Player(script).state
    assert (state.phase.name, [update.kind.name for update in state.updates]) == (phase, outputs.split())


@pytest.mark.parametrize(
    ("since", "script", "start", "delivered"),
    [
        (0, "lost", 0, []),
        (0, "created 7", 8, []),
        (3, "created 9", 3, []),
        (3, "created 9, events 4 6", 7, [4, 6]),
        (3, "created 9, notified 20", 21, []),
        (3, "created 9, fragment 3", 3, []),
        (3, "created 9, fragment 3, lost, created 9, fragment 3, fragment 4, events 5", 6, [3, 4, 5]),
        # Older members may answer a progress request ahead of events.
        (0, "created 5, progress 9, events 7, progress 9", 8, [7]),
        (0, "created 5, progress 9, lost, created 9, progress 9", 6, []),
        (0, "created 5, progress 9, progress 11", 10, []),
    ],
)
def test_where_the_next_stream_begins(since, script, start, delivered):
    state = Player(script, since=since).state
    assert state.create_request(0).create_request.start_revision == start
    assert [event.kv.mod_revision for update in state.updates for event in update.response.events] == delivered
    assert not any(update.response.fragment for update in state.updates)


@pytest.mark.parametrize(
    ("script", "settings", "due"),
    [
        ("created 5, silence, silence", {}, 4),  # the time in docs/develop/client-failures.md
        ("created 5, silence, silence", {"endpoints": 1}, 2 + 0.5 + 2),
        ("silence, silence", {}, 2 + 4 + 8),
        ("silence, created 5, events 6, lost", {}, 2 + 2),
        ("created 5", {"is_supervised": False}, inf),
    ],
)
def test_timers(script, settings, due):
    assert Player(script, **settings).state.due == due


@pytest.mark.parametrize(("end", "kind"), [("compacted 4", Compacted), ("lost, created 3, verified 4", Restored)])
def test_the_end_names_its_cause_and_revision(end, kind):
    error = Player(f"created 5, {end}").state.updates[-1].error
    assert (type(error), error.revision) == (kind, 4)


@pytest.mark.parametrize(("kind", "logins"), [(InvalidAuthToken, 2), (PermissionDenied, 1), (EtcdError, 0)])
def test_a_refused_watch_tries_new_tokens(kind, logins):
    player = Player("lost")
    refusal = {"created": True, "canceled": True, "cancel_reason": f"rpc error: code = Unknown desc = {kind.text}"}
    for _ in range(logins):
        with pytest.raises(InvalidAuthToken) as raised:
            player.respond(**refusal)
        assert player.state.attempts.after(raised.value, 0) == 0.1
    player.respond(**refusal)
    assert [type(update.error) for update in player.state.updates] == [kind]
