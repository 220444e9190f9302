"""etcdctl watch: waits for changes of a key and prints them."""

import sys

from etcdkit.cli.etcdctl2.command.keys import key_of
from etcdkit.cli.etcdctl2.exits import end_well_when_interrupted
from etcdkit.cli.etcdctl2.keys import EventPoller, Keys
from etcdkit.cli.etcdctl2.outage import reporting_outages
from etcdkit.cli.etcdctl2.output import print_line
from etcdkit.cli.etcdctl2.printing import print_event
from etcdkit.cli.etcdctl2.session import V2Session


def run(session: V2Session) -> None:
    client, key, flags = session.client(), key_of(session), session.flags
    recursive, forever = flags.boolean("recursive"), flags.boolean("forever")
    watcher = EventPoller(Keys(client), key, after_index=session.index("after-index"), recursive=recursive)
    end_well_when_interrupted()
    with reporting_outages(client, "watch"):
        while True:
            event = watcher.wait_next()
            if event.node.is_dir:
                continue
            if recursive:
                print_line(f"[{event.action}] {event.node.key}")
            print_event(event, session.format)
            sys.stdout.flush()
            if not forever:
                return
