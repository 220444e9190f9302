"""Only a member without peers may start beside an unprotected peer port. `Services` then closes that port.

The peers are those in the log, or else those in --initial-cluster. A discovery counts as having peers, because a member
cannot take back its registration there.
"""

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.protection import find_obstacle_to_peers
from etcdkit.embed.start.facts import StartFacts, read_listed
from etcdkit.server.datadir.local_member import read_local_member


def find_refusal_of_peers(facts: StartFacts, config: Config) -> StartError | None:
    obstacle = find_obstacle_to_peers(config)
    return StartError(obstacle) if obstacle and _has_peers(facts, config) else None


def _has_peers(facts: StartFacts, config: Config) -> bool:
    if facts.files.log.is_intact:
        if config.force_new_cluster:
            return False
        # Neither the log of a restore without --initial-cluster nor that of an interrupted first start has the members.
        if not facts.has_placeholder and (local := read_local_member(facts.files)).members:
            return bool(local.others)
    return config.is_discovered or bool(read_listed(config).keys() - {config.name})
