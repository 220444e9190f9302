"""One Chromium for all tests of a module, and one member of each kind."""

from contextlib import ExitStack
from functools import partial

import pytest

from tests.support.browser import Browser
from tests.support.harness import start_etcd
from tests.support.lent_dashboard import lent
from tests.support.machine import find_program, need
from tests.support.ours import ours_binary
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary


@pytest.fixture(scope="module")
def chromium(tmp_path_factory):
    program = need("chromium", partial(find_program, "chromium"))
    with Browser(program, tmp_path_factory.mktemp("chromium")) as running:
        yield running


@pytest.fixture
def browser(chromium):
    """Closes the test's pages and removes its downloads afterwards."""
    yield chromium
    chromium.clear()


@pytest.fixture(scope="module", params=["ours", "real"])
def served(request, tmp_path_factory):
    """The address of a member's dashboard, and a client. Upstream gets its dashboard from etcdctl."""
    is_ours = request.param == "ours"
    binary = ours_binary("etcd") if is_ours else reference_binary("etcd")
    with ExitStack() as stack:
        etcd = stack.enter_context(start_etcd(tmp_path_factory.mktemp(request.param), binary=binary))
        address = f"{etcd.client_url}/dashboard/" if is_ours else stack.enter_context(lent(etcd.endpoint))
        yield address, stack.enter_context(patient_client([etcd.endpoint]))


@pytest.fixture
def client(served):
    served[1].kv.delete(b"", prefix=True)
    return served[1]


@pytest.fixture
def page(browser, served, client):
    opened = browser.open(served[0])
    opened.wait_text("Healthy")
    yield opened
    assert not opened.problems
