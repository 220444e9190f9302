"""Which answers to --cluster show that a member was not reached."""

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.command.advertised import AskedUrl, check_reached


def test_a_shared_url_beside_the_own_one_does_no_harm():
    answers = [(AskedUrl("a:1", 10), 10), (AskedUrl("localhost:1", 10), 10), (AskedUrl("localhost:1", 11), 10)]

    with pytest.raises(Exit, match="member a answered in place of member b"):
        check_reached(answers)
    check_reached([*answers, (AskedUrl("b:1", 11), 11)])
    check_reached([(AskedUrl("proxy:1"), 10)])
