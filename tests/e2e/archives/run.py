"""One random run: a member, an archiver and their accidents, beside the model."""

import contextlib
import io
import random
import re
import shutil
import signal
import time
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from etcdkit.admin.archive.auth_state import read_auth_state
from etcdkit.admin.archive.folder import list_archives, parse_name
from etcdkit.admin.archive.lineage import INDEX_NAME, read_histories
from etcdkit.admin.archive.timeline import format_time
from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl import main as etcdutl
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import delete_request, put_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import records
from etcdkit.storage.schema.revisions import is_tombstone
from etcdkit.throwaway.member import EtcdMember, describe
from etcdkit.throwaway.program import Program
from tests.e2e.archives.archiver import Archiver, limit_files
from tests.e2e.archives.model import Access, Key, Life, now_ms
from tests.support.patience import PATIENCE_SECONDS

KEYS = [b"a", b"b", b"c", b"d", b"e", b"f"]
EVERY_MS = 200
LEASE_SECONDS = 100_000  # at least; each grant has another TTL
LEASE_IDS = (1, 2)  # They are granted again and again.
MEMBER_FLAGS = ("--heartbeat-interval=20", "--election-timeout=100", "--log-level=error", "--bcrypt-cost=4")
ROOT, PASSWORD = b"root", b"secret"
UNCERTAIN = "UNCERTAIN: access control"


class Restored(NamedTuple):
    revision: int
    keys: dict
    ttls: dict
    access: Access
    printed: str


def key_of(kv):
    return Key(kv.value, kv.create_revision, kv.mod_revision, kv.version, kv.lease)


class Run:
    def __init__(self, seed, top, executable=""):
        self.chance = chance = random.Random(seed)
        self.top, self.folder = top, top / "archives"
        self.folder.mkdir()
        self.member = EtcdMember(Program(executable=executable, flags=MEMBER_FLAGS), top, "etcd")
        self.lives = [Life()]
        self.story = []  # For the reader of a failure.
        self.is_incremental = chance.random() < 0.8
        # With a short period, archives of ended histories become old within the run.
        self.has_short_period = chance.random() < 0.25
        self.flags = [
            f"--keep={chance.choice([1, 1, 2])}",
            f"--full-every={'700ms' if self.has_short_period else '1h'}",
            f"--incremental={self.is_incremental}",
            f"--user={ROOT.decode()}:{PASSWORD.decode()}",
        ]
        self.service = None  # The archiver with --every.
        self.file_bytes_max = None
        self.client = None
        self.ttls = {}  # Of the leases at the member's last start.
        self.compacted = self.values = 0
        self.protected = set()  # The files of ended histories.

    @property
    def life(self):
        return self.lives[-1]

    def play(self, steps):
        actions = {
            self.write: 5,
            self.change_access: 3,
            self.save: 6,
            self.compact: 1.5,
            self.toggle_service: 2.5 if self.is_incremental else 0,
            self.toggle_disk: 0.7,
            self.restart_member: 0.4,
            self.restore_cluster: 1.6,
            self.empty_cluster: 0.6,
            self.check_a_restore: 2,
        }
        try:
            self.start_member()
            first = [self.write, self.grant_again, self.save, self.change_access, self.grant_again, self.save]
            for action in [*first, *self.chance.choices(list(actions), list(actions.values()), k=steps)]:
                self.story.append(f"{action.__name__} in life {len(self.lives)} at revision {self.life.revision}")
                action()
                self.check_retention()
            self.finish()
        except BaseException as error:
            printed = self.service.printed if self.service else ""
            error.add_note("\n".join([*self.flags, *self.story, printed]))
            raise
        finally:
            if self.service:
                self.service.process.kill()
                self.service.process.join()
            if self.client:
                self.client.close()
            self.member.kill()
            shutil.rmtree(self.top / "etcd.etcd", ignore_errors=True)  # Go's etcd reserves 125 MB for its log.

    def finish(self):
        if self.file_bytes_max is not None:
            self.toggle_disk()
        self.save()
        if self.service:
            self.toggle_service()
        self.check_retention()
        self.check_last_archives()
        if self.chance.random() < 0.3:
            (self.folder / INDEX_NAME).unlink()  # As in a copy that --after-save has made.
        for _ in range(4):
            self.check_a_restore()

    # ---- the cluster

    def start_member(self):
        self.member.launch(describe([self.member]))
        self.member.wait_ready()
        self.client = RpcClient([self.member.endpoint], user=ROOT, password=PASSWORD, command_timeout=PATIENCE_SECONDS)
        found = self.client.kv.get(b"", prefix=True)
        self.ttls = {
            it.ID: self.client.lease.time_to_live(it.ID).grantedTTL for it in self.client.lease.leases().leases
        }
        return found.header.revision, {kv.key: key_of(kv) for kv in found.kvs}

    def stop_member(self):
        self.client.close()
        self.member.kill()

    def restart_member(self):
        self.stop_member()
        assert self.start_member() == (self.life.revision, self.life.keys)

    def write(self, count=0):
        for _ in range(count or self.chance.randint(1, 4)):
            self.write_one()

    def grant_again(self):
        self.write_one(kind=0.9, leases=LEASE_IDS[:1])

    def write_one(self, kind=None, leases=LEASE_IDS):
        kind, (first, second) = kind or self.chance.random(), self.chance.sample(KEYS, 2)
        self.values += 1
        value, asked_ms = b"%d" % self.values, now_ms()
        if kind < 0.35:
            answer = self.client.kv.put(first, value)
            self.life.write(asked_ms, [(first, value, 0)])
        elif kind < 0.55:
            first = self.chance.choice(sorted(self.life.keys) or KEYS)
            answer = self.client.kv.delete(first)
            self.life.write(asked_ms, deletions=[first])
        elif kind < 0.65:
            answer = self.client.kv.txn(success=[put_request(first, value), delete_request(second)])
            self.life.write(asked_ms, [(first, value, 0)], [second])
        else:
            lease = self.chance.choice(leases)
            if lease in self.life.granted and kind > 0.8:
                self.revoke(lease)
            if kind > 0.95:
                return
            if lease not in self.life.granted:
                self.life.granted[lease] = self.client.lease.grant(LEASE_SECONDS + self.values, lease).TTL
            asked_ms = now_ms()
            answer = self.client.kv.put(first, value, lease=lease)
            self.life.write(asked_ms, [(first, value, lease)])
        assert answer.header.revision == self.life.revision

    def revoke(self, lease):
        asked_ms = now_ms()
        answer = self.client.lease.revoke(lease)
        self.life.write(asked_ms, deletions=[name for name, key in self.life.keys.items() if key.lease == lease])
        self.life.granted.pop(lease, None)
        assert answer.header.revision == self.life.revision

    def change_access(self):
        """Writes follow at once, so that an archive has revisions from both sides of the change."""
        access, call, kind = self.life.access, self.client.call, self.chance.random()
        self.values += 1
        name = b"%d" % self.values
        if ROOT not in access.users:
            call(method.USER_ADD, rpc.AuthUserAddRequest(name=ROOT, password=PASSWORD))
            self.life.change_access(users=access.users | {ROOT})
        elif kind < 0.4 and access.is_enabled:
            call(method.AUTH_DISABLE, rpc.AuthDisableRequest())
            self.life.change_access(is_enabled=False)
        elif kind < 0.4:
            call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=ROOT, role=ROOT))
            call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
            self.life.change_access(is_enabled=True)
        elif kind < 0.6:
            call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=name))
            self.life.change_access(roles=access.roles | {name})
        elif others := sorted(access.users - {ROOT}):
            call(method.USER_DELETE, rpc.AuthUserDeleteRequest(name=others[0]))
            self.life.change_access(users=access.users - {others[0]})
        else:
            call(method.USER_ADD, rpc.AuthUserAddRequest(name=name, password=name))
            self.life.change_access(users=access.users | {name})
        if self.chance.random() < 0.7:
            self.write()

    def compact(self):
        revision = self.life.revision - self.chance.choice([0, 0, 1, 3])
        if revision > self.compacted and revision in self.life.writes:
            self.client.kv.compact(revision)
            self.compacted = revision

    @contextlib.contextmanager
    def new_life(self):
        """Around the loss of the cluster. The archiver may see nothing until the new one has passed its revision."""
        is_unseen = self.chance.random() < 0.6
        reached = self.life.revision
        if self.service and is_unseen:
            self.service.signal(signal.SIGSTOP)
        self.stop_member()
        self.member.clear()
        self.compacted = 0
        yield
        while is_unseen and self.life.revision <= reached < self.life.revision + 25:
            self.write_one()
        if self.service:
            self.service.signal(signal.SIGCONT)

    def empty_cluster(self):
        with self.new_life():
            self.lives.append(Life())
            self.start_member()

    def restore_cluster(self):
        found = self.restore(
            *self.choose_point(), *self.chance.choice([[], [], ["--bump-revision=40", "--mark-compacted"]])
        )
        if found is None:
            return
        source = self.lives_with(found)[-1]
        with self.new_life():
            (self.top / "restored").rename(self.top / "etcd.etcd")
            revision, keys = self.start_member()
            is_bumped = "bumping latest revision" in found.printed
            assert keys == found.keys and (revision >= 40 if is_bumped else revision == found.revision)
            self.lives.append(source.restored(found.revision, found.access, revision if is_bumped else 0))
            assert self.ttls == found.ttls
            self.life.granted = dict(self.ttls)
            if "the archives lack the TTL" in found.printed:
                # The model does not know guessed TTLs, and a short one would end by the clock.
                self.life.ttls = {at: dict.fromkeys(ttls) for at, ttls in self.life.ttls.items()}
                for lease in sorted(self.ttls):
                    self.revoke(lease)

    # ---- the archiver

    def save(self):
        """Run the archiver once, or wait until the service has saved the current revision."""
        if self.service is None:
            archiver = Archiver(self.member.endpoint, self.folder, self.flags, self.file_bytes_max)
            code = archiver.wait()
            self.story.append(archiver.printed)
            if code:
                assert self.file_bytes_max is not None and "too large" in archiver.printed.lower()
                return
        elif self.file_bytes_max is None:
            self.wait_for_service()
        else:
            return
        self.life.saved_revision = self.life.revision
        found = self.restore(f"--history={read_histories(self.folder)[-1].number}")
        assert found and (found.revision, found.keys) == (self.life.revision, self.life.keys), "it is not saved"
        assert found.access == self.life.access and UNCERTAIN not in found.printed, "its access control is not saved"

    def wait_for_service(self):
        """The first archive from now on may end what was before. The next one has the present."""
        since_ms, deadline = now_ms(), time.monotonic() + PATIENCE_SECONDS
        status = self.client.call(method.AUTH_STATUS, rpc.AuthStatusRequest())
        while True:
            saved = [archive for archive in self.saved_by_service() if archive.time_ms > since_ms]
            if len(saved) >= 2 and saved[-1].revision == self.life.revision and not saved[-1].is_full:
                with contextlib.suppress(StorageError):  # The service may remove it for a newer one.
                    full = [archive for archive in list_archives(self.folder) if archive.is_full][-1]
                    if read_auth_state(full) == (status.authRevision, status.enabled):
                        return
            assert self.service.process.is_alive() and time.monotonic() < deadline
            time.sleep(0.05)

    def saved_by_service(self):
        return [parse_name(Path(path)) for path in re.findall(r"Snapshot saved at (.*)\n", self.service.printed)]

    def toggle_service(self):
        if self.service is None:
            flags = [*self.flags, f"--every={EVERY_MS}ms"]
            self.service = Archiver(self.member.endpoint, self.folder, flags, self.file_bytes_max)
            self.save()
            return
        self.service.signal(self.chance.choice([signal.SIGKILL, signal.SIGTERM]))
        assert self.service.wait() <= 0 or re.search("too large|may be in no archive", self.service.printed.lower())
        self.check_rate()
        self.story.append(self.service.printed)
        self.service = None

    def toggle_disk(self):
        self.file_bytes_max = self.chance.choice([0, 100, 5000, 18000]) if self.file_bytes_max is None else None
        if self.service:
            limit_files(self.service.process.pid, self.file_bytes_max)

    # ---- restores

    def restore(self, *words):
        """Return the result, or None if it is refused. It must be a state that the cluster had at that revision."""
        data_dir = self.top / "restored"
        identity = ["--name=etcd", f"--initial-cluster={describe([self.member])}"]
        identity.append(f"--initial-advertise-peer-urls={self.member.peer_url}")
        while True:
            shutil.rmtree(data_dir, ignore_errors=True)
            before = set(list_archives(self.folder))
            output = io.TextIOWrapper(io.BytesIO(), write_through=True)
            try:
                with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
                    etcdutl.run(["snapshot", "restore", str(self.folder), f"--data-dir={data_dir}", *identity, *words])
                break
            except Exit as refusal:
                self.story.append(f"  {words} is refused: {refusal.text}")
                assert not data_dir.exists()
                if needed := re.search(r"every member with (--bump-revision=\d+)", refusal.text):
                    words = (*words, needed[1])
                elif before <= set(list_archives(self.folder)):  # Otherwise the service has removed an archive.
                    self.check_refusal(words, refusal.text)
                    return None
        printed = output.buffer.getvalue().decode()
        revision = int(re.search(r"Restoring revision (\d+)", printed)[1])
        found = Restored(revision, *read_database(data_dir / "member/snap/db"), printed)
        self.story.append(f"  {words} gives revision {revision}")
        assert self.lives_with(found), f"no cluster ever had {found.keys} at revision {revision}"
        assert "the archives lack the TTL" in printed or any(
            all(ttl in (None, found.ttls[lease]) for lease, ttl in life.ttls[revision].items())
            for life in self.lives_with(found)
        ), f"the leases of revision {revision} did not have the TTLs {found.ttls}"
        assert UNCERTAIN in printed or any(
            found.access in life.accesses[revision] for life in self.lives_with(found)
        ), f"revision {revision} did not have {found.access}"
        return found

    def check_refusal(self, words, text):
        if "authentication changed" not in text:
            assert re.search("not in the archives|do not cover|choose with --history|has no arch", text)
            return
        assert any(len({*chain(*life.accesses.values())}) > 1 for life in self.lives), "access has never changed"
        if self.service is None and (history := [word for word in words if word.startswith("--history")]):
            for nearest in re.findall(r"--revision=\d+", text):
                found = self.restore(*history, nearest)
                assert found and (UNCERTAIN not in found.printed or "lack one side" in found.printed)

    def lives_with(self, found):
        return [life for life in self.lives if life.states.get(found.revision) == found.keys]

    def choose_point(self):
        histories = read_histories(self.folder)
        life = self.chance.choice(self.lives)
        words = [f"--revision={self.chance.choice(sorted(life.states))}"]
        if histories and self.chance.random() < 0.8:
            history = histories[-1] if self.chance.random() < 0.6 else self.chance.choice(histories)
            revision = self.chance.choice(history.archives).revision - self.chance.choice([0, 0, 1, 2, 4])
            words = [f"--history={history.number}", f"--revision={max(revision, 1)}"]
        return words

    # ---- what must hold

    def check_a_restore(self):
        if self.chance.random() < 0.6:
            words = self.choose_point()
            found = self.restore(*words)
            assert found is None or f"--revision={found.revision}" in words
            return
        time_ms = self.chance.randint(self.lives[0].began_ms, now_ms())
        found = self.restore(f"--at={format_time(time_ms)}")
        if found is None:
            return
        lives = [life for life in self.lives_with(found) if life.began_ms <= time_ms] or self.lives_with(found)
        assert any(life.writes.get(found.revision, (0, 0))[0] <= time_ms for life in lives), "it has a later write"
        life = [life for life in self.lives if life.began_ms <= time_ms][-1]
        lowest, _ = life.revisions_at(time_ms)
        # Writes that a restore undid before any archiver saw them leave no trace.
        if "Warning" not in found.printed and (life is self.life or lowest <= life.saved_revision):
            assert found.revision >= lowest, "a write before that time is left out without a warning"

    def check_retention(self):
        """Within a run, nothing becomes as old as an hour."""
        if not self.has_short_period:
            assert all(path.exists() for path in self.protected), "an archive of an ended history was removed"
            ended = read_histories(self.folder)[:-1]
            self.protected |= {archive.path for history in ended for archive in history.archives}

    def check_rate(self):
        times = [archive.time_ms for archive in self.saved_by_service() if archive.is_full]
        assert all(later - earlier >= EVERY_MS - 2 for earlier, later in zip(times, times[1:], strict=False)), (
            "full archives come faster than --every"
        )

    def check_last_archives(self):
        """What was saved last of each life is in some history, or a later state that has grown out of it."""
        ends = [self.restore(f"--history={history.number}") for history in read_histories(self.folder)]
        assert all(ends)
        if self.has_short_period and "".join(self.story).count("has left none of its keys") > 1:
            return  # It looks like a queue, whose histories go by age.
        for number, life in enumerate(self.lives, 1):
            saved = life.saved_revision
            if not saved or all(key.lease for key in life.states[saved].values()):
                continue  # After a compaction, the loss of such keys cannot be told from the end of their leases.
            heirs = [heir for end in ends if end.revision >= saved for heir in self.lives_with(end)]
            assert any(heir.states.get(saved) == life.states[saved] for heir in heirs), (
                f"the last good archive of life {number} is gone"
            )


def read_database(database):
    """Read a restored database without the code that made it: keys, TTLs, access. A key's lease must be there."""
    keys = {}
    with BoltReader(database) as reader:
        for name, value in (item for items in reader.iterate(b"key") for item in items if item[1]):
            kv = kv_pb2.KeyValue.FromString(value)
            if is_tombstone(name):
                keys.pop(kv.key, None)
            else:
                keys[kv.key] = key_of(kv)
        leases = [records.decode_lease(value) for items in reader.iterate(b"lease") for _, value in items]
        auth, users, roles = (dict(chain(*reader.iterate(name))) for name in (b"auth", b"authUsers", b"authRoles"))
    ttls = {lease.ID: lease.TTL for lease in leases}
    assert {key.lease for key in keys.values()} <= {0, *ttls}
    return keys, ttls, Access(auth.get(b"authEnabled") == b"\1", frozenset(users), frozenset(roles))
