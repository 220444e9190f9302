"""Asks the peers, and gets the snapshot of the donor that the table chooses. It changes none of the member's files."""

import asyncio
from functools import partial
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import MemberRemoved
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.donor import NONCE_HEADER
from etcdkit.embed.self_repair.receiver import Inbox, RepairPort
from etcdkit.embed.self_repair.rules import Unusable, check_fits, check_listed
from etcdkit.embed.self_repair.survey import STATUS_PATH, RepairSurvey
from etcdkit.embed.start.waiter import MustWait
from etcdkit.pb.raft_values import Message
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.peers import PeerFacts
from etcdkit.server.datadir.repairs import Repair, RepairStep
from etcdkit.state.members import Member
from etcdkit.storage.snap.snapshotter import snap_db_file_name
from etcdkit.storage.wal.reader import read_contents

# The donor calls back before it answers. That may take an election timeout, which is added.
REQUEST_SECONDS_BASE: Final = 14.0
POLL_SECONDS: Final = 1.0
POLLS_PER_LOG_LINE: Final = 10
# The donor verifies its store before the first byte. After so many polls without a sign of work, its disk hangs.
POLLS_WITHOUT_WORK_MAX: Final = 600
# An attempt can cost the peers a pass over their stores, so the pause after a failed one doubles up to this.
PAUSE_SECONDS_MAX: Final = 60.0


class Download:
    def __init__(self, context: RepairContext, facts: Facts, port: RepairPort, inbox: Inbox) -> None:
        assert facts.repair.local is not None
        self._facts = facts
        self._local = facts.repair.local
        self._survey = RepairSurvey(context, self._local)
        read = partial(read_contents, str(facts.data_dir.wal))
        self._check_fits = partial(check_fits, recorded=facts.log.recorded, read=read)
        self._port = port
        self._inbox = inbox
        self._fetch = context.tls.fetch
        self._request_seconds = REQUEST_SECONDS_BASE + context.config.election_timeout_seconds
        self._log = context.log
        self._waiter = context.host.waiter
        self._pause_seconds = POLL_SECONDS
        self._was_costly = False

    async def attempt(self) -> tuple[Repair, Message] | None:
        """Return the plan and a MsgSnap whose database is saved; None if the table plans no fetch and no wait for one.

        Raise MustWait or MemberRemoved.
        """
        if self._was_costly:
            await asyncio.sleep(self._pause_seconds)
            self._pause_seconds = min(2 * self._pause_seconds, PAUSE_SECONDS_MAX)
            self._was_costly = False
        facts = self._facts
        facts.repair.donors = await self._ask_peers()
        facts.repair.acknowledged_index = self._inbox.acknowledged_index
        while isinstance(repair := decide(facts), Repair) and repair.donor:
            self._was_costly = True
            if not repair.is_confirmed:
                log_warn(self._log, "self-repair: too few members confirm the donor's data", donor=repair.donor.name)
            try:
                return repair, await self._receive(repair.donor)
            except Unusable as why:
                repair.donor.error = str(why) or "it refuses"
            finally:
                facts.repair.acknowledged_index = self._inbox.acknowledged_index
        if isinstance(repair, Repair) and repair.step == RepairStep.WAIT_FOR_DONOR:
            raise MustWait(repair.awaited)
        return None

    async def _ask_peers(self) -> list[PeerFacts]:
        peers = await self._survey.ask_all(await self._survey.find_others())
        for peer in peers:
            if peer.status and not peer.donor_obstacle:
                try:
                    self._check_fits(index=peer.status.applied_index, term=peer.status.applied_term)
                except Unusable as why:
                    peer.error = str(why)
        compared = [peer for peer in peers if peer.is_witness or not peer.donor_obstacle]
        if len(compared) > 1 and not all(peer.donor_obstacle for peer in compared):
            self._was_costly = True
            revision = min(peer.status.revision for peer in compared if peer.status)
            hashes = await self._survey.ask_hashes([peer.member for peer in compared], revision)
            for peer in compared:
                peer.history = hashes.get(peer.member.id)
        return peers

    async def _receive(self, donor: PeerFacts) -> Message:
        log_info(self._log, "self-repair: asking for a snapshot", donor=donor.name)
        self._waiter.set_status(f"self-repair: fetching a snapshot from {donor.name}")
        try:
            await self._request(donor.url)
            message = await self._wait_received(donor.member)
        finally:
            self._port.renew_nonce()
        snapshot = message.snapshot
        assert snapshot is not None
        try:
            check_listed(snapshot, self._local.member_id)
            self._check_fits(index=snapshot.index, term=snapshot.term)
        except Unusable:
            Path(self._port.world.snap_directory, snap_db_file_name(snapshot.index)).unlink(missing_ok=True)
            raise
        return message

    async def _request(self, url: str) -> None:
        headers = {**dict(self._port.world.identity.headers()), NONCE_HEADER: self._port.renew_nonce()}
        try:
            answer = await self._fetch(
                url + STATUS_PATH, method="POST", headers=headers, timeout_seconds=self._request_seconds
            )
        except OSError as error:
            raise Unusable(str(error) or "no answer in time") from None
        if answer.status == 410:
            raise MemberRemoved
        if answer.status != 202:
            raise Unusable(answer.text[:200])

    async def _wait_received(self, donor: Member) -> Message:
        port, snapshots, polls = self._port, self._inbox.snapshots, 0
        work_signs = worked_at_poll = 0
        while True:
            try:
                return await asyncio.wait_for(snapshots.get(), POLL_SECONDS)
            except TimeoutError:
                polls += 1
            if polls % POLLS_PER_LOG_LINE == 0:
                size = port.upload.received_bytes if port.upload and port.reception.snapshot_count else 0
                log_info(self._log, "self-repair: receiving the snapshot", received_bytes=size)
            if port.reception.snapshot_count:  # the transport ends a transfer that stalls
                continue
            peer = await self._survey.ask_status(donor)
            if peer.status is None:
                raise Unusable(peer.donor_obstacle)
            if peer.status.work_signs != work_signs:
                work_signs, worked_at_poll = peer.status.work_signs, polls
            is_over = peer.status.sending_to != self._local.member_id or polls - worked_at_poll > POLLS_WITHOUT_WORK_MAX
            if is_over and snapshots.empty():
                raise Unusable("its snapshot did not arrive; see the warnings before, and its log")
