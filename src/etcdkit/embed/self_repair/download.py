"""Finds a donor for a member with a corrupt store, and gets its snapshot. It changes none of the member's files."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import MemberRemoved
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.auto_join.steps import MustWait
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.donor import NONCE_HEADER
from etcdkit.embed.self_repair.hashes import compare, hashes_of
from etcdkit.embed.self_repair.place import read_place
from etcdkit.embed.self_repair.receiver import Inbox, RepairPort
from etcdkit.embed.self_repair.rules import Unusable, check_fits, check_listed
from etcdkit.embed.self_repair.survey import (
    STATUS_PATH,
    UNCONFIRMED,
    Status,
    Unsupported,
    ask_status,
    find_others,
    name_of,
)
from etcdkit.pb.raft_values import Message
from etcdkit.server.datadir.facts import Facts
from etcdkit.state.members import Member
from etcdkit.storage.snap.snapshotter import snap_db_file_name
from etcdkit.storage.wal.reader import read_contents

# The donor calls back before it answers.
REQUEST_SECONDS_MAX: Final = 15.0
POLL_SECONDS: Final = 1.0
POLLS_PER_LOG_LINE: Final = 10
# The donor verifies its store before the first byte. After so many polls, its disk hangs.
POLLS_BEFORE_TRANSFER_MAX: Final = 600
# An attempt can cost the peers a pass over their stores, so the pause after a failed one doubles up to this.
PAUSE_SECONDS_MAX: Final = 60.0


class NoDonors(Exception):
    """Waiting is of no use."""


@dataclass(frozen=True, slots=True)
class _Peer:
    member: Member
    url: str
    status: Status


class Download:
    def __init__(self, context: RepairContext, facts: Facts, port: RepairPort, inbox: Inbox) -> None:
        self._place = read_place(facts.log)
        self._cluster_id = self._place.cluster_id
        read = partial(read_contents, str(facts.data_dir.wal))
        self._check_fits = partial(check_fits, recorded=facts.log.recorded, read=read)
        self._listed_urls = context.listed_urls
        self._port = port
        self._inbox = inbox
        self._fetch = context.tls.fetch
        self._log = context.log
        self._pause_seconds = POLL_SECONDS
        self._was_costly = False

    async def attempt(self) -> Message:
        """Return a MsgSnap that fits the log; its database is saved. Raise MustWait, NoDonors or MemberRemoved."""
        if self._was_costly:
            await asyncio.sleep(self._pause_seconds)
            self._pause_seconds = min(2 * self._pause_seconds, PAUSE_SECONDS_MAX)
            self._was_costly = False
        peers: list[_Peer] = []
        peers_without_status: list[Member] = []  # they can still give a hash
        failures: dict[str, Unusable] = {}
        for member in await find_others(self._place, self._listed_urls, self._fetch):
            try:
                peers.append(_Peer(member, *await ask_status(member, self._cluster_id, self._fetch)))
            except Unusable as why:
                failures[name_of(member)] = why
                if isinstance(why, Unsupported):
                    peers_without_status.append(member)
        if not peers and all(isinstance(why, Unsupported) for why in failures.values()):
            raise NoDonors("this member has no peer that supports self-repair")
        running = [peer for peer in peers if peer.status.is_running and not peer.status.is_unconfirmed_copy]
        revision = min((peer.status.revision for peer in running), default=0)
        for peer in sorted(peers, key=lambda each: (each.status.is_leader, each.status.applied_index), reverse=True):
            witnesses = [*peers_without_status, *(other.member for other in running if other is not peer)]
            try:
                self._check_status(peer.status)
                self._was_costly = True
                await self._check_hash(peer.member, witnesses, revision)
                return await self._receive(peer)
            except Unusable as why:
                failures[name_of(peer.member)] = why
        raise MustWait("; ".join(f"{name}: {why}" for name, why in sorted(failures.items())))

    def _check_status(self, status: Status) -> None:
        if not status.is_running or not status.applied_term:
            raise Unusable("it has no state to give yet")
        if status.has_corrupt_alarm:
            raise Unusable("the alarm CORRUPT is raised")
        if status.is_unconfirmed_copy:
            raise Unusable(UNCONFIRMED)
        if status.sending_to:
            raise Unusable("it is sending a snapshot already")
        self._check_fits(index=status.applied_index, term=status.applied_term)

    async def _check_hash(self, donor: Member, witnesses: Sequence[Member], revision: int) -> None:
        ask = hashes_of([donor, *witnesses], self._cluster_id, self._fetch, self._log)
        found = list((await compare(ask, revision)).values()) if witnesses else []
        if found.count(False) > found.count(True):
            raise Unusable("its data differs from that of other members; compare them with `etcdctl endpoint hashkv`")
        if not any(found):
            log_warn(self._log, "self-repair: no other member can confirm the donor's data", donor=name_of(donor))

    async def _receive(self, donor: _Peer) -> Message:
        log_info(self._log, "self-repair: asking for a snapshot", donor=name_of(donor.member))
        try:
            await self._request(donor.url)
            message = await self._wait_received(donor.member)
        finally:
            self._port.renew_nonce()
        snapshot = message.snapshot
        assert snapshot is not None
        try:
            check_listed(snapshot, self._place.member_id)
            self._check_fits(index=snapshot.index, term=snapshot.term)
        except Unusable:
            Path(self._port.world.snap_directory, snap_db_file_name(snapshot.index)).unlink(missing_ok=True)
            raise
        return message

    async def _request(self, url: str) -> None:
        headers = {**dict(self._port.world.identity.headers()), NONCE_HEADER: self._port.renew_nonce()}
        try:
            answer = await self._fetch(
                url + STATUS_PATH, method="POST", headers=headers, timeout_seconds=REQUEST_SECONDS_MAX
            )
        except OSError as error:
            raise Unusable(str(error) or "no answer in time") from None
        if answer.status == 410:
            raise MemberRemoved
        if answer.status != 202:
            raise Unusable(answer.text[:200])

    async def _wait_received(self, donor: Member) -> Message:
        port, snapshots, polls = self._port, self._inbox.snapshots, 0
        while True:
            try:
                return await asyncio.wait_for(snapshots.get(), POLL_SECONDS)
            except TimeoutError:
                polls += 1
            if polls % POLLS_PER_LOG_LINE == 0:
                size = port.upload.received_bytes if port.upload and port.snapshot_count else 0
                log_info(self._log, "self-repair: receiving the snapshot", received_bytes=size)
            if port.snapshot_count:  # the transport ends a transfer that stalls
                continue
            _, status = await ask_status(donor, self._cluster_id, self._fetch)
            is_over = status.sending_to != self._place.member_id or polls > POLLS_BEFORE_TRANSFER_MAX
            if is_over and snapshots.empty():
                raise Unusable("its snapshot did not arrive; see the warnings before, and its log")
