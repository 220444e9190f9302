"""Which answers to --cluster show that a member was not reached."""

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.command.advertised import Target, check_reached


def test_a_shared_url_beside_the_own_one_does_no_harm():
    answers = [(Target("a:1", 10), 10), (Target("localhost:1", 10), 10), (Target("localhost:1", 11), 10)]

    with pytest.raises(Exit, match="member a answered in place of member b"):
        check_reached(answers)
    check_reached([*answers, (Target("b:1", 11), 11)])
    check_reached([(Target("proxy:1"), 10)])
