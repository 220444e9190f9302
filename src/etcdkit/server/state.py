"""Builds the state machine of a member from its recovered files."""

from collections.abc import Callable, Container, Iterator
from contextlib import closing

from etcdkit.base.log import log_info
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.server.bootstrap.own_version import list_superseded_versions
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.environment import Environment
from etcdkit.server.membership.log_messages import log_downgrade, log_version, warn_of_downgrade
from etcdkit.server.settings import ServerSettings
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.token_options import make_tokens
from etcdkit.state.lease.lessor import Lessor, minimum_ttl_seconds
from etcdkit.state.members import ClusterMembership
from etcdkit.state.mvcc import restore
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.schema.buckets import KEY


def build_state(
    environment: Environment,
    settings: ServerSettings,
    recovered: Recovered,
    backend: ServerBackend,
    *,
    waiting: Container[int],
    lease_clock: Callable[[], float],
    on_granted: Callable[[int], None],
) -> StateMachine:
    """`waiting` contains the ids of requests whose answer is needed; `on_granted` gets the TTL of each new lease."""
    log = environment.log
    lessor = Lessor(
        backend,
        ttl_seconds_min=minimum_ttl_seconds(settings.election_timeout_seconds),
        clock=lease_clock,
        are_checkpoints_on=settings.enable_lease_checkpoint,
        are_checkpoints_persisted=settings.enable_lease_checkpoint_persist,
        on_granted=on_granted,
    )
    store = Store(
        backend,
        lessor,
        are_compactions_hashed=settings.compact_hash_check_enabled or settings.behavior.hashes_all_compactions,
        slice_kvs=environment.slice_kvs,
        behavior=settings.behavior,
    )
    with environment.start_progress.step("building the index"):
        store.restore(_read_store(backend, environment.start_progress))
        lessor.bind(store)
    log_info(log, "kvstore restored", current_rev=store.current_revision)
    membership = _build_membership(environment, settings, recovered, backend)
    alarms = AlarmStore(backend)
    tokens = make_tokens(
        settings.auth_token,
        ttl_seconds=settings.auth_token_seconds,
        clock=environment.loop.time,
        log=log,
        checks_issue_time=settings.behavior.checks_token_issue_time,
        cluster_id=recovered.cluster_id,
    )
    applier = Applier(
        store=store,
        lessor=lessor,
        alarms=alarms,
        membership=membership,
        v2store=recovered.v2store,
        backend=backend,
        auth=AuthStore(backend, tokens, behavior=settings.behavior),
        wall_ns=environment.wall_ns,
        is_awaited=waiting.__contains__,
    )
    return StateMachine(
        store=store,
        lessor=lessor,
        alarms=alarms,
        membership=membership,
        v2store=recovered.v2store,
        applier=applier,
    )


def _read_store(backend: ServerBackend, progress: StartProgress) -> restore.Restored:
    def counted(chunks: restore.Records) -> Iterator[list[tuple[bytes, bytes]]]:
        done = 0
        for chunk in chunks:
            yield chunk
            done += len(chunk)
            progress.note(records_done=done)

    with closing(backend.open_view()) as view:
        return restore.read(backend.get, counted(view.iterate(KEY)))


def _build_membership(
    environment: Environment, settings: ServerSettings, recovered: Recovered, backend: ServerBackend
) -> ClusterMembership:
    log = environment.log
    ids = {"cluster_id": recovered.cluster_id, "member_id": recovered.member_id}
    membership = ClusterMembership(
        recovered.v2store,
        backend,
        cluster_id=recovered.cluster_id,
        learners_max=settings.max_learners,
        behavior=settings.behavior,
        on_version=lambda previous, version: log_version(log, previous, version, **ids),
        on_downgrade=lambda target: log_downgrade(log, target, settings.behavior),
    )
    membership.past_learners = recovered.past_learners
    membership.superseded_versions = list_superseded_versions(recovered, backend)
    membership.recover()
    membership.adopt_store()
    if membership.downgrade_target:
        warn_of_downgrade(log, membership.downgrade_target, settings.behavior)
    return membership
