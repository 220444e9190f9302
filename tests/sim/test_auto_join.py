"""Bugs in the safety rules of --auto-join show in the seeds that have it. Its modules are not compiled."""

from __future__ import annotations

from functools import cache

import pytest

from etcdkit.embed.auto_join import former_cluster
from etcdkit.embed.auto_join.newcomer import Newcomer
from etcdkit.embed.auto_join.survey import NoData
from etcdkit.sim.run import run_seed
from etcdkit.sim.settings import AUTO_JOIN_EVERY

SEEDS_MAX = 100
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
    return next((member for member in members if member.is_learner or member.name == self._name), None)


async def need_no_call(self, old):
    pass


NO_URL_CHECKS = {"_check_own_urls": lambda self, survey: None, "_check_called": need_no_call}

# The replaced methods or functions, the first seed to try, and the fault.
BUGS = {
    "a majority without data founds": ({"_collect_tickets": ask_only_a_majority}, 2019, "founds a second cluster"),
    "a wiped member takes its old id": ({"_find_founders": take_the_old_id}, 189, "under an id that had data"),
    "a member that answers is removed": (NO_URL_CHECKS, 39, "removes a member"),
    "the id of another is removed": ({"_find_old_self": remove_any_learner}, 69, "removes a member"),
    # The shared history of that id objects as soon as a member starts with another past.
    "a new founding has the old id": ({"_choose_cluster_id": take_the_id_of_the_flags}, 239, "starts again in term 1"),
    "a second cluster goes on": ({"_has_other_members": lambda view, server: False}, 849, "two clusters"),
    "names are not compared": ({"_check_names": lambda self, survey: None}, 1029, "joins a foreign cluster"),
    "tokens are not compared": ({"_check_token": lambda self, survey: True}, 629, "joins a foreign cluster"),
}


@cache
def find_fault_without_a_bug(seed):
    return run_seed(seed).fault


@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(name, monkeypatch):
    methods, first, text = BUGS[name]
    for method, wrong in methods.items():
        monkeypatch.setattr(Newcomer if hasattr(Newcomer, method) else former_cluster, method, wrong)

    seeds = range(first, first + SEEDS_MAX * AUTO_JOIN_EVERY, AUTO_JOIN_EVERY)
    seed = next((seed for seed in seeds if text in run_seed(seed).fault), None)

    assert seed is not None
    monkeypatch.undo()
    assert find_fault_without_a_bug(seed) == ""


@pytest.mark.parametrize(
    "seed",
    [4449, 4949, 12769],
    ids=["a name is published late", "only an empty learner keeps its disk", "all disks are lost after a vote"],
)
def test_a_right_run_is_not_reported_as_a_fault(seed):
    assert run_seed(seed).fault == ""
