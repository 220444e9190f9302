"""One Chromium for all tests of a module."""

from functools import partial

import pytest

from tests.support.browser import Browser
from tests.support.machine import find_program, need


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
