"""What a client connects to: its arguments, or etcdctl's variables."""

from typing import Any

import pytest

from etcdkit.client.options import Options, make_options

NOTHING: dict[str, Any] = {"user": "", "password": "", "ca": "", "cert": "", "key": "", "namespace": "", "timeout": 5.0}
VARIABLES = {"ETCDCTL_ENDPOINTS": "a:1, b:2", "ETCDCTL_USER": "app:secret"}


def options(endpoints: str | list[str] | None, environment: dict[str, str] | None = None, **given: Any) -> Options:
    return make_options(endpoints, **{**NOTHING, **given}, environment=environment or {})


def test_endpoints() -> None:
    assert options(None).endpoints == ("127.0.0.1:2379",)
    assert options("a:1,b:2").endpoints == options(["a:1", "b:2"]).endpoints == ("a:1", "b:2")


def test_variables_fill_what_was_not_given() -> None:
    found = options(None, VARIABLES)
    assert (found.endpoints, found.user, found.password) == (("a:1", "b:2"), b"app", b"secret")
    assert options(None, VARIABLES, user="me", password="x:y").password == b"x:y"


def test_variables_do_not_change_a_client_with_endpoints() -> None:
    found = options("c:3", VARIABLES)
    assert (found.endpoints, found.user) == (("c:3",), b"")


@pytest.mark.parametrize("name", ["ETCDCTL_CONTEXT", "ETCDCTL_DISCOVERY_SRV", "ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"])
def test_no_default_endpoint_while_a_variable_names_another_cluster(name):
    with pytest.raises(ValueError, match=f"{name} is set"):
        options(None, {name: "other"})
    assert options("c:3", {name: "other"}).endpoints == ("c:3",)
    assert options(None, {name: ""}).endpoints == ("127.0.0.1:2379",)


@pytest.mark.parametrize("url", ["http://127.0.0.1:2379", "https://localhost:2379/"])
def test_a_variable_of_api_2_may_name_the_default_server(url):
    assert options(None, {"ETCDCTL_ENDPOINT": url}).endpoints == ("127.0.0.1:2379",)


def test_the_default_endpoint_counts_as_chosen_by_the_environment():
    """`etcd_env` stops such clients, as in `Client(os.getenv("ETCDCTL_ENDPOINTS", "127.0.0.1:2379"))`."""
    assert options("127.0.0.1:2379").follows_environment and options("http://localhost:2379").follows_environment
    assert not options("127.0.0.1:3379").follows_environment


def test_the_endpoints_variable_wins_over_those_that_are_not_read():
    assert options(None, {**VARIABLES, "ETCDCTL_DISCOVERY_SRV": "other"}).endpoints == ("a:1", "b:2")


def test_tls_only_on_demand() -> None:
    assert options("a:1").ssl_context is None
    context = options(None, {"ETCDCTL_INSECURE_SKIP_TLS_VERIFY": "true"}).ssl_context
    assert context is not None and not context.check_hostname
