"""etcdctl member add | remove | update | promote | list."""

__lazy_modules__ = ["etcdkit.base.go.urls"]

from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import SPACES, GoError, join_escapes, parse_uint
from etcdkit.base.go.urls import UrlError, check_url
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.command.get import is_serializable
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.endpoint import choose_member_urls
from etcdkit.pb.rpc_pb2 import MemberAddResponse, MemberListResponse

NO_QUORUM_WARNING: Final = """\
Warning: the cluster has no quorum until the new member starts: it now needs {quorum} of {voters} voters.
If the new member cannot start, restart one running member once with --force-new-cluster, which removes all others.
To avoid this outage, use `member add --learner`, and then `member promote`.
"""


def run_add(session: Session) -> None:
    if not session.words:
        raise Exit(BAD_ARGS, "member name not provided")
    if len(session.words) > 1:
        hints = [f", did you mean --peer-urls={word}" for word in session.words if word.lower().startswith("http")]
        raise Exit(BAD_ARGS, "too many arguments" + "".join(hints))
    urls = _peer_urls(session)
    learner = session.flags.boolean("learner")
    client = session.client()
    _check_urls(urls)
    response = client.cluster.member_add(urls, is_learner=learner)
    session.printer().member_add(session.words[0], ",".join(urls), response)
    if not learner:
        _warn_of_lost_quorum(session, response)


def _warn_of_lost_quorum(session: Session, response: MemberAddResponse) -> None:
    """A member gets its name when it first starts. One that has started is assumed to run."""
    voters = [member for member in response.members if not member.isLearner]
    started, quorum = sum(bool(member.name) for member in voters), len(voters) // 2 + 1
    if started < quorum:
        session.print_error(NO_QUORUM_WARNING.format(quorum=quorum, voters=len(voters)))


def run_remove(session: Session) -> None:
    member_id = _member_id(session)
    response = session.client().cluster.member_remove(member_id)
    session.printer().member_remove(member_id, response)


def run_update(session: Session) -> None:
    member_id = _member_id(session)
    urls = _peer_urls(session)
    client = session.client()
    _check_urls(urls)
    response = client.cluster.member_update(member_id, urls)
    session.printer().member_update(member_id, response)


def run_promote(session: Session) -> None:
    member_id = _member_id(session)
    response = session.client().cluster.member_promote(member_id)
    session.printer().member_promote(member_id, response)


def run_list(session: Session) -> None:
    linearizable = not is_serializable(session.flags)
    response = session.client().cluster.member_list(linearizable=linearizable)
    session.printer().member_list(response)


def chosen_endpoints(session: Session) -> list[str]:
    """Return the given endpoints; with --cluster, those of all members."""
    session.settle()
    if not session.flags.boolean("cluster"):
        # As in etcdctl, --endpoints counts even with --discovery-srv. Without it etcdctl asks 127.0.0.1:2379 then.
        return session.flag_endpoints if session.flags.is_given("endpoints") else session.endpoints
    return [url for member in fetch_member_list(session).members for url in member.clientURLs]


def fetch_member_list(session: Session) -> MemberListResponse:
    """Return the member list for --cluster, with the client URLs that this command may use."""
    client = session.client()
    try:
        listed = client.cluster.member_list()
    except EtcdError as error:
        raise Exit(ERROR, f"failed to fetch endpoints from etcd cluster member list: {error}") from None
    for member in listed.members:
        member.clientURLs[:] = choose_member_urls(member.clientURLs, needs_tls=client.health.needs_tls)
    return listed


def _check_urls(urls: list[str]) -> None:
    """Refuse invalid peer URLs without a request."""
    try:
        for url in urls:
            check_url(url.strip(SPACES))
    except UrlError as error:
        raise Exit(ERROR, str(error)) from None


def _member_id(session: Session) -> int:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "member ID is not provided")
    try:
        return parse_uint(session.words[0], 16)
    except GoError as error:
        raise Exit(BAD_ARGS, f"bad member ID arg ({error}), expecting ID in Hex") from None


def _peer_urls(session: Session) -> list[str]:
    text = session.flags.string("peer-urls")
    if not text:
        raise Exit(BAD_ARGS, "member peer urls not provided")
    return join_escapes(text).split(",")
