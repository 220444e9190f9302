"""Scripts of clusters with --auto-join. No machine runs before the script boots it."""

from etcdkit.raft.constants import MSG_PRE_VOTE, MSG_PROP, MSG_VOTE_RESP
from sim.settings import FOUNDED_AGAIN, NEIGHBOUR
from sim.world.auto_join import TWIN
from tests.sim.scripted import script

AUTO_JOIN = {"auto_join": True, "pre_vote": True, "check_quorum": True}
# Enough for a machine without data to decide.
DECISION_SECONDS = 8.0


def boot_empty(run, *numbers):
    site = run.cluster
    for number in numbers:
        site.wipe(site.machines[number])
        site.boot(site.machines[number])


def bootstrap(run):
    boot_empty(run, 1, 2, 3)
    run.wait_idle()


def join_as_learner(run, number):
    """Return when the machine has created its files, and has not started with them."""
    boot_empty(run, number)
    run.wait(lambda: run.cluster.machines[number].address in run.cluster.disks)


@script(**AUTO_JOIN)
def one_disk_is_lost(run):
    bootstrap(run)
    boot_empty(run, 1)


@script(**AUTO_JOIN)
def two_disks_are_lost_while_the_third_member_is_down(run):
    bootstrap(run)
    run.cluster.crash(run.cluster.machines[3].address, power=True)
    boot_empty(run, 1, 2)
    run.sleep(DECISION_SECONDS)


@script(**AUTO_JOIN, has_twin=True)
def twin_of_a_running_member_boots(run):
    bootstrap(run)
    run.cluster.boot(run.cluster.machines[TWIN])
    run.sleep(DECISION_SECONDS)


@script(**AUTO_JOIN, later_machines=1)
def disk_is_lost_while_another_machine_is_a_learner(run):
    site = run.cluster
    bootstrap(run)
    join_as_learner(run, 4)
    site.machines[4].is_off = True
    boot_empty(run, 1)
    run.sleep(DECISION_SECONDS)
    site.switch_on(site.machines[4])


@script(**AUTO_JOIN, second_cluster=FOUNDED_AGAIN)
def machines_boot_without_their_volumes(run):
    """That follows the verdict. The seed chooses one of a few variants, whatever the timing is."""
    bootstrap(run)


@script(**AUTO_JOIN, second_cluster=NEIGHBOUR)
def neighbours_list_a_wrong_url(run):
    """That follows the verdict. The seed chooses whether the name shows the mistake, or the token, or both."""
    bootstrap(run)


@script(**AUTO_JOIN, later_machines=1, snapshot_count=4)
def founder_publishes_its_name_late(run):
    """Meanwhile a fourth member gets the member list by a snapshot, which lacks that name."""
    site = run.cluster
    late = site.machines[3].address
    with run.holding(lambda message: message.from_ == late and message.type in (MSG_PRE_VOTE, MSG_PROP)) as held:
        boot_empty(run, 1, 2, 3)
        run.wait(site.leader)
        run.put(site.leader(), 10)
        boot_empty(run, 4)
        run.wait(lambda: len(site.leader().server.raft.conf_state.voters) == 4)
        held.clear()
        run.wait(lambda: held)  # An attempt is lost just now, so the next one is seconds away.


@script(**AUTO_JOIN)
def only_an_empty_learner_keeps_its_disk(run):
    bootstrap(run)
    join_as_learner(run, 3)
    run.cluster.machines[3].is_off = True
    boot_empty(run, 1, 2)
    run.sleep(0.1)  # Messages that were on their way are lost.
    run.cluster.switch_on(run.cluster.machines[3])


@script(**AUTO_JOIN)
def all_disks_are_lost_after_a_vote(run):
    """The next cluster has the same member ids. In it, the voter wins that term itself."""
    with run.holding(lambda message: message.type == MSG_VOTE_RESP and not message.reject) as votes:
        boot_empty(run, 1, 2, 3)
        run.wait(lambda: votes)
    with run.holding(lambda message: message.type == MSG_PRE_VOTE and message.from_ != votes[0].from_):
        boot_empty(run, 1, 2, 3)
        run.wait_idle()
