"""What all repairs of one start share: the member's settings, ports and record."""

from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.start.facts import may_repair, read_listed
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.tls import MemberTls
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.repairs import Repair


class RepairContext:
    def __init__(self, host: StartHost[object], tls: MemberTls, listeners: Listeners, progress: StartProgress) -> None:
        config = self.config = host.config
        self.host, self.log, self.tls, self.listeners, self.progress = host, host.log, tls, listeners, progress
        self.data_dir = DataDir(config.data_path, config.wal_path)
        self.record = self.data_dir.record
        self.is_on = may_repair(config)
        self.origin_id = 0  # of the running store, while it is unconfirmed
        self.store_repair: Repair | None = None  # that this start has carried out
        self.listed_urls = [url for name, urls in read_listed(config).items() if name != config.name for url in urls]
