"""Chooses how a member starts. It is pure, and the first row that applies decides.

the files and the flags                                     the choice
peers, and an unprotected peer port (lone_member.py)        refuse
--force-new-cluster, and a recorded refusal of it           refuse
a restore without --initial-cluster, before it has served   complete the restore
--auto-join, and a corrupt file of tickets beside a log     refuse
the table of the files (datadir/decide.py) has no plan      repair, or refuse
a restore that has no outcome yet; its `db` on a founder    complete the restore
a log; with --auto-join, it is that of a second cluster     refuse
a log                                                       restart
--auto-join, and a database without its log                 refuse
--auto-join                                                 auto-join
--initial-cluster-state=existing                            join
otherwise                                                   found
"""

from dataclasses import dataclass

from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.facts import StartFacts
from etcdkit.embed.start.force_refusal import EARLIER_CAUSE, FILE_NAME, refuse_force
from etcdkit.embed.start.lone_member import find_refusal_of_peers
from etcdkit.embed.start.tickets import SecondCluster
from etcdkit.server.datadir.decide import decide, refuse_missing_log
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.refusal import StartRefusal
from etcdkit.server.datadir.repairs import Repair


@dataclass(frozen=True, slots=True)
class Restart:
    """The log has the member's IDs."""

    plan: Plan


@dataclass(frozen=True, slots=True)
class Founding:
    """The member begins a cluster with the listed members (founders.py)."""

    plan: Plan


@dataclass(frozen=True, slots=True)
class Join:
    """The member gets its IDs from a cluster that lists it (join.py)."""

    plan: Plan


@dataclass(frozen=True, slots=True)
class AutoJoin:
    """The peers' answers decide between founding and joining (auto_join/newcomer.py)."""

    plan: Plan


@dataclass(frozen=True, slots=True)
class CompleteRestore:
    """The member agrees with its restored peers (restored.py), and then chooses again."""


@dataclass(frozen=True, slots=True)
class Refuse:
    error: Exception
    obstacle: str = ""  # why no repair is tried


type Opening = Restart | Founding | Join | AutoJoin
type Choice = Opening | CompleteRestore | Repair | Refuse


def choose_start(facts: StartFacts, config: Config) -> Choice:
    if refusal := find_refusal_of_peers(facts, config):
        return Refuse(refusal)
    if config.force_new_cluster and facts.is_force_refused:
        return Refuse(refuse_force(EARLIER_CAUSE, config.member_path / FILE_NAME))
    if facts.has_placeholder and not facts.is_restore_complete:
        return CompleteRestore()
    if config.auto_join and facts.tickets_error:
        return Refuse(facts.tickets_error)
    outcome = decide(facts.files)
    if isinstance(outcome, StartRefusal):
        return Refuse(outcome.damage or outcome, outcome.obstacle)
    if isinstance(outcome, Repair):
        return outcome
    if _needs_outcome(facts, config):
        return CompleteRestore()
    if facts.files.log.is_intact:
        former = facts.tickets.former_cluster
        return Refuse(SecondCluster(former)) if config.auto_join and former else Restart(outcome)
    if config.auto_join:
        return Refuse(refuse_missing_log(facts.files)) if outcome.source.is_intact else AutoJoin(outcome)
    return Join(outcome) if config.initial_cluster_state == "existing" else Founding(outcome)


def _needs_outcome(facts: StartFacts, config: Config) -> bool:
    if facts.restore is None or facts.is_restore_complete:
        return False
    if facts.files.log.is_intact:
        return bool(facts.restored_members) and not facts.restore.is_applied
    return config.initial_cluster_state == "new" and not (config.auto_join or config.has_discovery_service)
