"""Both servers give the same answers in each state, except for the list in differences.py.

`make step ARGS=unhealthy` sets ETCDKIT_ALL_STATES. ETCDKIT_CANDIDATE names the `bin` directory of another build to
examine.
"""

import asyncio
import os
import time
from collections import defaultdict
from pathlib import Path

import pytest

from tests.compat.unhealthy import questions
from tests.compat.unhealthy.differences import is_known
from tests.compat.unhealthy.side import Side
from tests.compat.unhealthy.states import MAIN_STATES, STATES
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=3)

UPSTREAM = {"3.5": "3.5.37", "3.7": "3.7.5"}
# Until the members' request timeout of 13 s is over, two open calls prove nothing.
WAIT_SECONDS_MIN = 15
WAIT_SECONDS_MAX = 60

CASES = [(state, "3.5", "v2") for state in MAIN_STATES]
if os.environ.get("ETCDKIT_ALL_STATES"):
    CASES += [(state, version, "plain") for state in STATES for version in UPSTREAM]
    CASES += [(state, version, "password") for state in MAIN_STATES for version in UPSTREAM]


async def enter_state(side, state, form):
    await side.start()
    await side.let_lead(side.member if state.startswith("leader") else side.others[0])
    await questions.prepare(side, has_auth=form == "password")
    await questions.hold(side)
    await STATES[state](side)
    questions.ask(side)


def report_differences(state, ours, upstream):
    groups = defaultdict(list)
    for question, lines in ours.answers.items():
        expected = upstream.answers[question]
        if lines != expected and not is_known(state, question, lines, expected):
            groups["; ".join(lines), "; ".join(expected)].append(question)
    return "".join(f"\n{', '.join(names)}\n  ours:     {a}\n  upstream: {b}" for (a, b), names in groups.items())


async def compare(folder, state, version, form):
    candidate = Path(os.environ.get("ETCDKIT_CANDIDATE") or ours_binary("etcd").parent).absolute()
    flags = ["--enable-v2"] if form == "v2" else []
    async with (
        Side(folder / "upstream", go_etcd(UPSTREAM[version]), version, flags) as upstream,
        Side(folder / "ours", candidate, version, [*flags, f"--behave-as={version}"]) as ours,
    ):
        async with asyncio.TaskGroup() as tasks:
            for side in (ours, upstream):
                tasks.create_task(enter_state(side, state, form))
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        await asyncio.sleep(WAIT_SECONDS_MIN)
        while (report := report_differences(state, ours, upstream)) and time.monotonic() < deadline:
            await asyncio.sleep(0.5)
        return report


@pytest.mark.parametrize(("state", "version", "form"), CASES)
def test_same_answers(tmp_path, state, version, form):
    report = asyncio.run(compare(tmp_path, state, version, form))
    if report:
        pytest.fail(report, pytrace=False)
