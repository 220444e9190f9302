"""etcdctl auth enable, disable."""

from etcdkit.cli.etcdctl2.auth import V2AuthClient
from etcdkit.cli.etcdctl2.output import print_line
from etcdkit.cli.etcdctl2.session import V2Session


def open_auth(session: V2Session) -> V2AuthClient:
    """Return the users and roles of the session's cluster."""
    client = session.client()
    session.print_endpoints(client)  # a second time, like the original
    return V2AuthClient(client)


def run_enable(session: V2Session) -> None:
    _switch(session, on=True)


def run_disable(session: V2Session) -> None:
    _switch(session, on=False)


def _switch(session: V2Session, *, on: bool) -> None:
    session.check_no_words()
    open_auth(session).switch(session.until(), on=on)
    print_line(f"Authentication {'Enabled' if on else 'Disabled'}")
