"""etcdctl exec-watch: runs a program for each change of a key.

    exec-watch /key -- program arguments        (the documented form)
    exec-watch program arguments /key           (without `--` the key is the last word)

It does not wait for the program. ETCD_WATCH_ACTION, _KEY, _VALUE and _MODIFIED_INDEX in its environment describe the
change.

Debian's etcdctl 3.4.23 accepts the documented form only if a flag comes before the key; etcd's own releases always
accept it, and so does this.
"""

import subprocess
import sys

from etcdkit.base.go.text import quote_text, to_bytes, to_system_text
from etcdkit.cli.common.inherited import CLOSE_FDS, inherited_variables
from etcdkit.cli.common.session import read_environment
from etcdkit.cli.etcdctl2.exits import BAD_ARGS, Failure, end_well_when_interrupted, error_line
from etcdkit.cli.etcdctl2.keys import EventPoller, KeyEvent, Keys
from etcdkit.cli.etcdctl2.outage import reporting_outages
from etcdkit.cli.etcdctl2.output import print_error
from etcdkit.cli.etcdctl2.session import V2Session


def run(session: V2Session) -> None:
    client = session.client()
    if len(session.words) < 2:
        raise error_line(BAD_ARGS, "key and command to exec required")
    key, command = _split(session.words, session.flags.dash_index)
    recursive = session.flags.boolean("recursive")
    watcher = EventPoller(Keys(client), key, after_index=session.index("after-index"), recursive=recursive)
    end_well_when_interrupted()
    with reporting_outages(client, "exec-watch"):
        while True:
            event = watcher.wait_next()
            if event.node.is_dir:
                print_error(f"Ignored dir {event.node.key} change")
            else:
                _start(command, event)


def _split(words: list[str], dash_index: int | None) -> tuple[str, list[str]]:
    """Return the key, and the program with its arguments."""
    if dash_index and (dash_index == 1 or words[1].startswith("--")):  # Global flags may follow the key.
        return words[0], words[dash_index:]
    if "--" in words[1:]:  # Earlier dashes have ended the flags.
        return words[0], words[2:]
    return words[-1], words[:-1]


def _start(command: list[str], event: KeyEvent) -> None:
    change = {
        "ETCD_WATCH_ACTION": event.action,
        "ETCD_WATCH_MODIFIED_INDEX": str(event.node.modified_index),
        "ETCD_WATCH_KEY": to_system_text(to_bytes(event.node.key)),
        "ETCD_WATCH_VALUE": to_system_text(to_bytes(event.node.value)),
    }
    sys.stdout.flush()
    try:
        variables = {**inherited_variables(read_environment()), **change}
        subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, close_fds=CLOSE_FDS)
    except FileNotFoundError:
        place = "no such file or directory" if "/" in command[0] else "executable file not found in $PATH"
        raise Failure(BAD_ARGS, f"exec: {quote_text(command[0])}: {place}") from None
    except OSError as error:
        raise Failure(BAD_ARGS, f"fork/exec {command[0]}: {(error.strerror or '').lower()}") from None
    except ValueError:  # a NUL in the value
        raise Failure(BAD_ARGS, "exec: environment variable contains NUL") from None
