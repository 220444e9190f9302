"""The decisions of --auto-join in virtual time: one situation in each test. The simulator's checks run all along."""

import asyncio
import random
from collections import Counter
from dataclasses import replace

import pytest

from etcdkit.base.ids import compute_member_id
from etcdkit.embed.auto_join.newcomer import Newcomer
from sim.faults.planted import NO_FAULTS
from sim.trace import Trace
from sim.world.auto_join import TOKEN, TWIN, AutoJoinCluster
from sim.world.clock import Schedule
from sim.world.host import list_members, peer_url
from sim.world.http import HttpNetwork
from tests.unit.sim.worlds import CALM


class Site:
    def __init__(self, **settings):
        schedule = Schedule()
        settings = replace(CALM, members=3, auto_join=True, strict_reconfig_check=True, replay_seconds=0.0, **settings)
        self.cluster = AutoJoinCluster(settings, random.Random(1), schedule, Trace(schedule), NO_FAULTS)
        self.machines = self.cluster.machines
        self.steps = []
        self.cluster.on_step = lambda machine, step: self.steps.append((machine.number, step))

    def boot(self, *numbers):
        for number in numbers:
            self.cluster.boot(self.machines[number])

    def crash(self, *numbers):
        for number in numbers:
            self.cluster.crash(self.machines[number].address, power=True)

    def wipe(self, *numbers):
        for number in numbers:
            self.cluster.wipe(self.machines[number])

    def wait(self, is_true):
        assert self.cluster.schedule.run_until(self.cluster.schedule.now + 60, is_true), self.steps

    def wait_for_step(self, number, text):
        self.steps.clear()
        self.wait(lambda: any(each == number and text in step for each, step in self.steps))

    def pass_time(self, seconds):
        self.cluster.schedule.run_until(self.cluster.schedule.now + seconds)

    def found(self, *more):
        self.boot(1, 2, 3, *more)
        self.wait(lambda: len(self.members()) == 3 + len(more) and self.are_all_started_voters())

    def members(self):
        leader = self.cluster.leader()
        return leader.server.membership.get_members() if leader else []

    def are_all_started_voters(self):
        return all(member.client_urls and not member.is_learner for member in self.members())

    def ids(self):
        return {member.id for member in self.members()}

    def cluster_ids(self):
        return {disk.cluster_id for disk in self.cluster.disks.values()}

    def boot_without_volumes(self, *numbers):
        """After a power cut, these machines are up first, and found the cluster again."""
        self.pass_time(1)
        self.cluster.switch_off()
        for number in numbers:
            machine = self.machines[number]
            self.cluster.detach(machine)
            self.change(number, initial_cluster=list_members(numbers))
            self.cluster.switch_on(machine)
        self.wait(lambda: len(self.members()) == len(numbers) and self.are_all_started_voters())

    def change(self, number, **flags):
        self.machines[number].config = replace(self.machines[number].config, **flags)

    def with_data(self):
        return [number for number, machine in self.machines.items() if machine.address in self.cluster.disks]


@pytest.fixture
def make_site():
    sites = []

    def make(**settings):
        sites.append(Site(**settings))
        return sites[-1]

    yield make
    for site in sites:
        site.cluster.end()


def test_nothing_is_founded_until_all_listed_members_answer(make_site):
    site = make_site()
    site.boot(1, 2)
    site.wait_for_step(1, "no answer from m3")
    site.pass_time(10)
    assert site.with_data() == []

    site.found()

    assert site.ids() == {compute_member_id([peer_url(number)], TOKEN) for number in (1, 2, 3)}


def test_the_others_follow_a_founder_although_all_crash_just_after_its_founding(make_site):
    site = make_site()
    site.boot(1, 2, 3)
    site.wait(site.with_data)
    site.crash(1, 2, 3)
    assert len(site.with_data()) == 1

    site.found()

    assert not any("learner" in step for _, step in site.steps)
    assert all(machine.volume.tickets.own == "" for machine in site.machines.values())


def test_a_disk_that_changes_between_the_two_surveys_delays_the_founding(make_site):
    site = make_site()
    site.boot(1, 2, 3)
    site.pass_time(1)
    site.wipe(3)
    site.boot(3)

    site.wait_for_step(1, "a member has a new disk")

    assert site.with_data() == []


def test_two_wiped_members_found_nothing_and_take_no_id(make_site):
    site = make_site()
    site.found()
    site.crash(3)
    site.wipe(1, 2)
    site.boot(1, 2)
    site.pass_time(10)
    site.boot(3)

    site.wait_for_step(1, "has no quorum")
    site.pass_time(10)

    assert site.with_data() == [3]


def test_members_that_are_not_listed_prevent_a_new_founding(make_site):
    site = make_site(later_machines=1)
    site.found(4)
    site.wipe(1, 2, 3)
    site.boot(1, 2, 3)

    site.wait_for_step(1, "a member with data calls")
    site.pass_time(10)

    assert site.with_data() == [4]


@pytest.mark.parametrize("is_wiped", [False, True])
@pytest.mark.parametrize("step", ["removing", "adding", "starting as a learner", "asking for the promotion"])
def test_it_goes_on_after_a_crash_in_each_step(make_site, step, is_wiped):
    site = make_site()
    site.found()
    old = site.machines[1].address
    site.wipe(1)
    site.boot(1)
    site.wait_for_step(1, step)
    site.pass_time(0.001)
    (site.wipe if is_wiped else site.crash)(1)
    site.pass_time(0.5)  # the request takes effect without it

    site.boot(1)
    site.wait(site.cluster.is_complete)

    assert old not in site.ids()


@pytest.mark.parametrize("step", ["taking a new member ID", "removing", "adding", "moved the files"])
def test_a_corrupt_log_gets_a_new_id_also_after_a_crash_in_each_step(make_site, step):
    site = make_site()
    site.found()
    old = site.machines[1].address
    site.cluster.break_log(site.machines[1])
    site.boot(1)
    site.wait_for_step(1, step)
    site.crash(1)

    site.boot(1)
    site.wait(site.cluster.is_complete)

    assert old not in site.ids() and not site.machines[1].volume.is_log_corrupt


def test_two_new_machines_join_one_after_the_other_although_all_start_at_once(make_site):
    """The list of the fifth contains itself, that of the fourth does not. Neither may found."""
    site = make_site(later_machines=2)

    site.found(4, 5)

    assert sorted(number for number, step in site.steps if "bootstrapping" in step) == [1, 2, 3]


def test_a_member_keeps_its_old_id_while_another_is_a_learner(make_site):
    site = make_site(later_machines=1)
    site.found()
    site.boot(4)
    site.wait_for_step(4, "starting as a learner")
    site.wait(lambda: 4 in site.with_data())
    site.wipe(4, 1)
    site.boot(1)

    site.wait_for_step(1, "another change is under way")
    assert site.machines[1].address in site.ids()

    site.boot(4)
    site.wait(site.cluster.is_complete)


def test_a_second_process_with_the_same_name_and_url_removes_nothing(make_site):
    site = make_site(has_twin=True)
    site.found()
    ids = site.ids()

    site.boot(TWIN)
    site.wait_for_step(TWIN, "another process answers")
    site.crash(1)
    site.wait_for_step(TWIN, "cannot reach itself")
    site.pass_time(5)

    assert site.ids() == ids


def test_a_second_process_removes_nothing_although_the_url_leads_to_it_on_its_own_machine(make_site, monkeypatch):
    """As with a host name that is in /etc/hosts."""
    fetch = HttpNetwork.fetch

    def fetch_by_own_hosts_file(self, sender, loop, url, **options):
        return fetch(self, sender, loop, url.replace(peer_url(1), peer_url(TWIN)) if sender == TWIN else url, **options)

    site = make_site(has_twin=True)
    site.found()
    ids = site.ids()
    monkeypatch.setattr(HttpNetwork, "fetch", fetch_by_own_hosts_file)

    site.boot(TWIN)
    site.wait_for_step(TWIN, "no member calls this process")
    site.pass_time(10)

    assert site.ids() == ids


@pytest.mark.parametrize(("number", "name"), [(4, "m1"), (1, "other")])
def test_a_member_with_only_the_name_or_only_the_url_is_not_removed(make_site, number, name):
    site = make_site(later_machines=1)
    site.found()
    ids = site.ids()
    site.wipe(1)
    site.change(number, name=name, initial_cluster=list_members([2]))

    site.boot(number)
    site.wait_for_step(number, "but not both")

    assert site.ids() == ids


def test_a_voter_that_was_added_by_hand_and_is_needed_for_the_quorum_is_told_what_to_do(make_site):
    site = make_site(later_machines=1)
    site.found()
    site.pass_time(6)
    leader = site.cluster.leader()
    changes = leader.server.cluster.reconfiguration
    leader.loop.enter(lambda: leader.loop.create_task(changes.add_member([peer_url(4)], is_learner=False)))
    site.wait(lambda: len(site.members()) == 4)
    site.pass_time(1)
    site.crash(1)

    site.boot(4)

    site.wait_for_step(4, "start it without --auto-join")


def test_with_the_state_existing_nothing_is_founded(make_site):
    site = make_site()
    site.change(3, initial_cluster_state="existing")

    site.boot(1, 2, 3)
    site.pass_time(10)

    assert site.with_data() == []
    assert any(number == 3 and "no cluster exists yet" in step for number, step in site.steps)


@pytest.mark.parametrize("change", ["it is removed", "its list grows"])
def test_a_late_founder_joins_as_a_new_member_if_its_place_has_changed(make_site, change):
    site = make_site(later_machines=1)
    site.boot(1, 2, 3)
    site.wait(site.with_data)
    late = next(number for number in (1, 2, 3) if number not in site.with_data())
    site.crash(late)
    site.wait(lambda: sum(bool(member.client_urls) for member in site.members()) == 2)
    old = site.machines[late].address
    if change == "it is removed":
        site.cluster.remove_member(site.cluster.leader(), old)
    else:
        site.change(late, initial_cluster=list_members([1, 2, 3, 4]))
    site.pass_time(1)

    site.boot(late)
    site.wait(lambda: len(site.members()) == 3 and site.are_all_started_voters())

    assert old not in site.ids()


def test_founders_agree_on_the_id_although_a_disk_changes_while_an_answer_is_on_its_way(make_site, monkeypatch):
    ask_all, counts = Newcomer._survey, Counter()

    async def with_a_slow_second_survey(self):
        counts[self._name] += 1
        is_second = counts[self._name] == 2
        await asyncio.sleep(1 if is_second and self._name != "m1" else 0)
        survey = await ask_all(self)
        await asyncio.sleep(10 if is_second and self._name == "m1" else 0)
        return survey

    monkeypatch.setattr(Newcomer, "_survey", with_a_slow_second_survey)
    site = make_site()
    site.boot(1, 2, 3)
    site.pass_time(2.5)  # m1 has its answers, the others have not asked yet
    site.wipe(3)
    site.boot(3)

    site.wait_for_step(2, "not yet ready to found the cluster: m1")
    site.wait(site.cluster.is_complete)

    assert len(site.cluster_ids()) == 1
