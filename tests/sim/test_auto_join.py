"""Bugs in the safety rules of --auto-join show in scripted runs. Its modules are not compiled."""

import pytest

from etcdkit.embed.auto_join import former_cluster
from etcdkit.embed.auto_join.newcomer import Newcomer
from etcdkit.embed.auto_join.survey import NoData
from tests.sim import auto_join_scripts as scripts
from tests.sim.scripted import ScriptedRun

pytestmark = pytest.mark.slow(order=4)

# Some bugs need one variant of their script, which about a third of the seeds choose.
SEEDS_MAX = 50
collect_tickets = Newcomer._collect_tickets


def ask_only_a_majority(self, survey):
    tickets = tuple(reply.ticket for reply in survey.values() if isinstance(reply, NoData) and not reply.is_called)
    is_majority = self._plan and 2 * len(tickets) > len(self._identity.initial_cluster) == 3
    return tickets if is_majority else collect_tickets(self, survey)


def take_the_old_id(self, views):
    return next((view.founders for view in views if view.founders and self._plan), ())


def take_the_id_of_the_flags(self, tickets):
    return self._identity.new_cluster().cluster_id


def remove_any_learner(self, members):
    learners = [member for member in members if member.is_learner]
    return next(iter(learners or [member for member in members if member.name == self._name]), None)


async def need_no_call(self, old):
    pass


NO_URL_CHECKS = {"_check_own_urls": lambda self, survey: None, "_check_called": need_no_call}

# The replaced methods or functions, the script, and the fault.
BUGS = {
    "a majority without data founds": (
        {"_collect_tickets": ask_only_a_majority},
        scripts.two_disks_are_lost_while_the_third_member_is_down,
        "founds a second cluster",
    ),
    "a wiped member takes its old id": (
        {"_find_founders": take_the_old_id},
        scripts.one_disk_is_lost,
        "under an id that had data",
    ),
    "a member that answers is removed": (NO_URL_CHECKS, scripts.twin_of_a_running_member_boots, "removes a member"),
    "the id of another is removed": (
        {"_find_old_self": remove_any_learner},
        scripts.disk_is_lost_while_another_machine_is_a_learner,
        "removes a member",
    ),
    # The shared history of that id objects as soon as a member starts with another past.
    "a new founding has the old id": (
        {"_choose_cluster_id": take_the_id_of_the_flags},
        scripts.machines_boot_without_their_volumes,
        "starts again in term 1",
    ),
    "a second cluster goes on": (
        {"_has_other_members": lambda view, server: False},
        scripts.machines_boot_without_their_volumes,
        "two clusters",
    ),
    "names are not compared": (
        {"_check_names": lambda self, survey: None},
        scripts.neighbours_list_a_wrong_url,
        "joins a foreign cluster",
    ),
    "tokens are not compared": (
        {"_check_token": lambda self, survey: True},
        scripts.neighbours_list_a_wrong_url,
        "joins a foreign cluster",
    ),
}


@pytest.mark.sample
@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(name, monkeypatch):
    methods, play, text = BUGS[name]
    for method, wrong in methods.items():
        monkeypatch.setattr(Newcomer if hasattr(Newcomer, method) else former_cluster, method, wrong)

    seed = next((seed for seed in range(SEEDS_MAX) if text in ScriptedRun(play, seed).find_fault()), None)

    assert seed is not None
    monkeypatch.undo()
    assert ScriptedRun(play, seed).find_fault() == ""
