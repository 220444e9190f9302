"""The table of etcdctl's commands and flags, in the order in which cobra suggests them.

Names, shorthands, defaults and argument notations are those of etcdctl; the descriptions are our own.
"""

from typing import Final

from etcdkit.cli.common.completion_command import completion_command
from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, STRINGS, CommandFlag, FlagSet
from etcdkit.cli.common.tree import Command
from etcdkit.cli.common.usage_flags import USAGE_FLAGS
from etcdkit.cli.etcdctl.table_auth import AUTH, ROLE, USER
from etcdkit.cli.etcdctl.table_clusters import CHECK, DOCTOR, MAKE_MIRROR
from etcdkit.cli.etcdctl.table_keys import KEY_COMMANDS
from etcdkit.cli.etcdctl.table_maintenance import CLUSTER_FLAG, DEFRAG, SNAPSHOT
from etcdkit.cli.etcdctl.table_queue import QUEUE

GLOBAL_FLAGS: Final = (
    CommandFlag("auth-jwt-token", STRING, "", "token to authenticate with, instead of --user"),
    CommandFlag("cacert", STRING, "", "CA bundle (file) that the servers' certificates are verified with"),
    CommandFlag("cert", STRING, "", "client certificate (file)"),
    CommandFlag("command-timeout", DURATION, "5s", "how long a short command may take, without dialling"),
    CommandFlag("debug", BOOL, "false", "print the settings and what the client does"),
    CommandFlag("dial-timeout", DURATION, "2s", "how long connecting to an endpoint may take"),
    CommandFlag("discovery-srv", STRING, "", "domain whose SRV records name the servers", "d"),
    CommandFlag("discovery-srv-name", STRING, "", "suffix of the SRV records' names"),
    CommandFlag("endpoints", STRINGS, "127.0.0.1:2379", "servers to talk to"),
    CommandFlag("hex", BOOL, "false", "print keys and values as hexadecimal bytes"),
    CommandFlag("insecure-discovery", BOOL, "true", "accept servers without TLS from --discovery-srv"),
    CommandFlag("insecure-skip-tls-verify", BOOL, "false", "do not verify the server's certificate (for tests only)"),
    CommandFlag("insecure-transport", BOOL, "true", "connect without TLS when no certificate is given"),
    CommandFlag("keepalive-time", DURATION, "2s", "idle time after which a server is pinged, at least 10s (0: never)"),
    CommandFlag("keepalive-timeout", DURATION, "6s", "how long to wait for the answer to a ping"),
    CommandFlag("key", STRING, "", "key of the client certificate (file)"),
    CommandFlag("max-recv-bytes", INT, "0", "largest response that is accepted (0: 2 GiB)"),
    CommandFlag("max-request-bytes", INT, "0", "largest request that is sent (0: 2 MiB)"),
    CommandFlag("password", STRING, "", "password of --user, which then must not carry one"),
    CommandFlag("user", STRING, "", "user[:password]; asks for the password when it is missing"),
    CommandFlag("write-out", STRING, "simple", "output format: fields, json, protobuf, simple or table", "w"),
)
CONTEXT_FLAG: Final = CommandFlag("context", STRING, "", "context to take the settings from", is_hidden=True)

CONSISTENCY_FLAG: Final = CommandFlag(
    "consistency", STRING, "l", "l: linearizable, s: serializable (answered by one member alone)"
)

GET_FLAGS: Final = (
    CONSISTENCY_FLAG,
    CommandFlag("count-only", BOOL, "false", "only count"),
    CommandFlag("from-key", BOOL, "false", "all keys from the given one on"),
    CommandFlag("keys-only", BOOL, "false", "keys without values"),
    CommandFlag("limit", INT, "0", "most results wanted (0: all)"),
    CommandFlag("max-create-rev", INT, "0", "only keys created at or before this revision"),
    CommandFlag("max-mod-rev", INT, "0", "only keys last changed at or before this revision"),
    CommandFlag("min-create-rev", INT, "0", "only keys created at or after this revision"),
    CommandFlag("min-mod-rev", INT, "0", "only keys last changed at or after this revision"),
    CommandFlag("order", STRING, "", "ASCEND or DESCEND"),
    CommandFlag("prefix", BOOL, "false", "all keys that begin with the given one"),
    CommandFlag("print-value-only", BOOL, "false", "values without keys (simple format only)"),
    CommandFlag("rev", INT, "0", "read as of this revision (0: now)"),
    CommandFlag("sort-by", STRING, "", "CREATE, KEY, MODIFY, VALUE or VERSION"),
    CommandFlag("stream", BOOL, "false", "let the member send the range in parts (etcdkit, or etcd from 3.7 on)"),
)

PUT_FLAGS: Final = (
    CommandFlag("ignore-lease", BOOL, "false", "keep the key's lease"),
    CommandFlag("ignore-value", BOOL, "false", "keep the key's value"),
    CommandFlag("lease", STRING, "0", "lease (hexadecimal) to attach the key to"),
    CommandFlag("prev-kv", BOOL, "false", "print what was there before"),
)
# Not for the puts of `txn`: a transaction cannot grant a lease.
TTL_FLAG: Final = CommandFlag("ttl", INT, "0", "seconds after which the key is deleted, by a lease of its own")

DEL_FLAGS: Final = (
    CommandFlag("from-key", BOOL, "false", "all keys from the given one on"),
    CommandFlag("prefix", BOOL, "false", "all keys that begin with the given one"),
    CommandFlag("prev-kv", BOOL, "false", "print what was deleted"),
    CommandFlag("range", BOOL, "false", "delete up to range_end without a question or a pause"),
)

WATCH_FLAGS: Final = (
    CommandFlag("interactive", BOOL, "false", "read watch commands from standard input", "i"),
    CommandFlag("prefix", BOOL, "false", "all keys that begin with the given one"),
    CommandFlag("prev-kv", BOOL, "false", "print what was there before each event"),
    CommandFlag("progress-notify", BOOL, "false", "let the server report its revision from time to time"),
    CommandFlag("rev", INT, "0", "first revision to watch (0: from now on)"),
)

PUT_DETAILS: Final = """A value that begins with '-' must follow '--':

$ put <key> -- <value>
$ put -- <key> <value>

Without a value on the command line it is read from standard input:

$ cat file | put <key>

It takes one value, also in `txn`: put a value with spaces in quotes.

--ttl grants a lease for this key alone, so it excludes --lease and --ignore-lease. A later put without
any of the three makes the key permanent. If the put is refused, its lease is revoked. If the outcome
is unknown, or the key is written again, the lease is left to expire. So for a key that you write
often, grant one lease and renew it."""

DEL_DETAILS: Final = """With range_end, it deletes all keys from key up to, but without, range_end. If standard
input, output and error are all a terminal, it shows their count and asks first, also in `txn`. Without
an answer it fails after 30 seconds, except on Windows. --range turns the question off."""

LOCK_DETAILS: Final = """The lock is released when the command ends, and its exit code is passed on. The command gets
ETCD_LOCK_KEY and ETCD_LOCK_REV, the lock's key and its fencing token. After '--' it may have options:

$ lock <lockname> -- <exec-command> -x

The lock is lost when its key is gone, or when the last acknowledged renewal has run out (--ttl). Then
the command and its children get SIGTERM, and SIGKILL a second later, and etcdctl exits with 1. The next
holder may already run by then, so let the resource check the token.

While the command runs, etcdctl outlasts SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2 and SIGALRM,
and keeps the lock. If etcdctl is killed, a second process, lock-guardian, stops the command and its
children; Windows has none. If a signal ends the command, its children are stopped, too. A daemon goes on
if the command exits by itself. Outside of Linux, or on a Python without ctypes, a process whose parent
has ended is not stopped."""

WATCH_DETAILS: Final = """A command after '--' runs for each event. It gets ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and
ETCD_WATCH_VALUE, each in quotes, and ETCD_WATCH_REVISION, the revision of that event. All events of one
transaction have the same revision. So to miss none, resume with --rev at the last revision that you have
handled, and expect its events again."""

TXN_DETAILS: Final = """It reads three parts from standard input: comparisons, the requests for the case that all
are true, and the requests for the other case. Each part may be empty, and ends with one empty line:

$ etcdctl txn <<'END'
create("owner") = "0"

put owner "new owner"

get owner

END

A line has one comparison or one request. The targets are create, mod, version, value and lease, and the
operators =, !=, < and >. The requests are get, put and del, with their options. Text behind a comparison,
or behind the third part, is an error, and nothing is sent. On a pipe or terminal that stays open, only
the text that has arrived is checked."""

ENDPOINT_DETAILS: Final = """With --cluster, these commands and `defrag` ask the URLs that the members advertise. They
fail if only other members answer at a member's URLs, as can happen with 0.0.0.0 or a load balancer.
Then pass each member's own address in --endpoints, without --cluster.

A learner is healthy if it applies a new entry within the timeout. `hashkv` and `defrag` skip learners."""

OPTIONS_DETAILS: Final = """The endpoints are dialled 0.25 s apart, and the first that responds is used. ":2379" means
localhost, and an endpoint without a port is skipped. If --discovery-srv finds no usable record,
--endpoints is needed. Names from DNS are printed without their trailing dot.

Only API 2 reads ETCDCTL_ENDPOINT and ETCDCTL_PEERS. If one of them names another server, API 3 refuses
to use its default, 127.0.0.1:2379.

--debug also prints a traceback for an unexpected error."""

VERSION_DETAILS: Final = """It prints the version whose output etcdctl and etcdutl follow: 3.5, or ETCDCTL_BEHAVE_AS.

From 3.6 on:
  `endpoint status` adds the storage version, the space in use, the quota and the downgrade.
  `endpoint hashkv` adds the hash's revision, `defrag` its duration, `snapshot save` the storage version.
  `snapshot status` adds the storage version, and counts the keys that exist instead of all records.
  In a script, `del KEY END` warns and waits 2 seconds, also in `txn`, unless it has --range.
  -w fields leaves out a header's revision if it is 0, and follows --hex for IDs.
  `member list -w json --hex` writes clientURLs instead of clientURLS.
  `member add --learner` says "as learner".
From 3.7 on:
  Tables are drawn with box characters, and cells are not wrapped.
  --hex applies to the JSON of all member commands.
  `watch -w json` adds CancelReason, and writes null instead of an empty list of events.
  The default of etcdutl's --timeout is 10 seconds.

Help, logs, etcdkit's own commands and ETCDCTL_API=2 do not change. Commands that 3.6 has removed keep
working. Upstream's etcdctl ignores the variable, with a warning."""


ELECT_DETAILS: Final = """Waits until it is elected, prints its key and its proposal, and leads until interrupted."""

DASHBOARD_DETAILS: Final = """Prints the address of a page on 127.0.0.1, and serves it until interrupted. The page uses
the endpoints, the certificates and the user of this command, for any etcd from 3.4 on. The address
contains a secret: whoever knows it may do what the user may do.

Unlike a member's own dashboard, it finds a split brain among its endpoints: each refresh commits one
request at each. If they stop answering, it goes on with another voter.

Upstream does not end a watch whose user has lost the permission. So this command checks that itself,
and the view Live may show changes for one more second."""

USAGE_DETAILS: Final = r"""etcd has no API for sizes, so this reads every value, and needs permission for the whole
prefix. It reads pages of up to 128 keys at one revision, and fails if that revision is compacted.
--command-timeout applies to each page. -w takes table and json.

Sizes are of keys and values, without the store's overhead. Names are escaped, also in JSON: \xff, \n,
and \x20 for a space. If the total is far below the database's size, the rest is history or free
pages. `etcdutl snapshot usage` measures the history."""

TOP_DETAILS: Final = """Above 100 requests per second, the member samples, and the heading says "about". Requests and
responses of 32 KiB or more are counted exactly. -w json prints totals and `seconds` instead of rates.

A transaction counts for its first key, and a watch response for the key of its first event. Each new
watch and each lease renewal is a request. "(other)" sums up small rows and requests without a key.

Users other than root see only their own clients, and prefixes that they can read in full. v2 prefixes
begin with /v2/keys, and are hidden while v2's authentication is on."""

DOWNGRADE_DETAILS: Final = """All members must run, and none can join meanwhile. To go from 3.6 to 3.5:
  1. Take a backup, and run `etcdctl downgrade enable 3.5`.
  2. Wait until each member logs "The server is ready to downgrade".
  3. Restart one member at a time with --behave-as=auto or 3.5.
  4. Wait until the leader logs "the cluster has been downgraded".
After `downgrade cancel`, the cluster version rises again once all members run the higher one.

A restore keeps the snapshot's version. To change it, give --behave-as to all members at their first
start. With v2 data, they start only as 3.5, or with --v2-deprecation=write-only-skip-check, which
drops it. `etcdutl migrate` changes storageVersion for upstream, but does not downgrade the cluster.

A member does not start below the cluster's version: start it with --behave-as=auto, and downgrade.
Above 3.7, downgrade with upstream first. From 3.6 on, remove --enable-v2 and
--v2-deprecation=not-yet. If the version rose just after a restart with auto, start the member again.

/version shows the versions of a member and its cluster. `etcd --version` reads no data, so with auto it
always prints 3.5. For an upstream member, replace the program instead of setting --behave-as."""

CONTEXT_DETAILS: Final = """Every command takes --context=NAME, or ETCDCTL_CONTEXT. Its settings then come from the
table [NAME] in $XDG_CONFIG_HOME/etcdkit/contexts.toml (default: ~/.config). The keys are the global flags:

[staging]
endpoints = ["10.0.0.1:2379", "10.0.0.2:2379"]
cacert = "staging-ca.pem"
user = "app"
password-file = "staging-password"

The file:
  It is read only if a context is named. It may have 1 MiB, and a name in it 16 dots.
  A context needs `endpoints` or `discovery-srv`. The first line of `password-file` is the password.
  `insecure-skip-tls-verify = true` also turns TLS on.
  Relative paths start in the file's folder, also if the file is a symbolic link. ~ is your home.
  If other users can read a password or token, each use warns. Windows is not checked.

Variables:
  --context overrides ETCDCTL_CONTEXT, and with a warning the variables for servers, credentials and TLS.
  Beside ETCDCTL_CONTEXT, these are an error. Those for times and sizes are ignored with a warning.
  Those of --write-out, --hex and --debug always count.

Flags:
  A flag overrides its key. --user and --password also drop the context's password and token, --cert
  its key, and --cacert its `insecure-skip-tls-verify`.
  --endpoints and --discovery-srv replace the context's servers, but keep its credentials. Servers that
  the context does not list get its password or token only with --context; ETCDCTL_CONTEXT is refused.

Programs under `lock`, `watch` and --after-save:
  They inherit --context as ETCDCTL_CONTEXT. The command fails if they would also inherit a variable for
  servers, credentials or TLS, or if its flags name servers that the context does not.
  An etcdctl among them ignores that context if its own flags name other servers, so these get no
  password. ETCDKIT_INHERITED_CONTEXT tells it that you did not export the context yourself.

The destination of `make-mirror` gets no credentials from a context. ETCDCTL_API=2 refuses a context."""

CONTEXT: Final = Command(
    "context",
    "<subcommand>",
    "Settings of clusters by name",
    details=CONTEXT_DETAILS,
    children=(
        Command(
            "list",
            "",
            "Lists the names that --context takes",
            details="The simple format lists those that are set: name, endpoints, discovery domain, user.",
            module="context",
            function="run_list",
        ),
    ),
    is_addition=True,
)

LEASE: Final = Command(
    "lease",
    "<subcommand>",
    "Grant, renew, inspect and revoke leases",
    children=(
        Command("grant", "<ttl>", "Creates a lease", module="lease", function="run_grant"),
        Command("revoke", "<leaseID>", "Revokes a lease and deletes its keys", module="lease", function="run_revoke"),
        Command(
            "timetolive",
            "<leaseID> [options]",
            "Shows the time a lease has left",
            flags=(CommandFlag("keys", BOOL, "false", "also list the keys attached to it"),),
            module="lease",
            function="run_time_to_live",
        ),
        Command("list", "", "Lists all leases", module="lease", function="run_list"),
        Command(
            "keep-alive",
            "[options] <leaseID>",
            "Renews a lease until interrupted",
            flags=(CommandFlag("once", BOOL, "false", "renew once, then exit"),),
            module="lease",
            function="run_keep_alive",
        ),
    ),
)

ENDPOINT: Final = Command(
    "endpoint",
    "<subcommand>",
    "Ask single members",
    details=ENDPOINT_DETAILS,
    flags=(CLUSTER_FLAG,),
    children=(
        Command(
            "health",
            "",
            "Tells which endpoints serve requests",
            module="endpoint",
            function="run_health",
        ),
        Command(
            "status",
            "",
            "Shows version, size and Raft state of each endpoint",
            details="The simple format lists: endpoint, member id, version, database size, leader?, learner?,\n"
            "Raft term, Raft index, Raft applied index, errors. ETCDCTL_BEHAVE_AS=3.6 adds more columns.",
            module="endpoint",
            function="run_status",
        ),
        Command(
            "hashkv",
            "",
            "Shows a hash of the key history of each endpoint",
            flags=(CommandFlag("rev", INT, "0", "hash up to this revision (0: all)"),),
            module="endpoint",
            function="run_hash_kv",
        ),
    ),
)

MEMBER: Final = Command(
    "member",
    "<subcommand>",
    "Inspect and change the cluster's members",
    children=(
        Command(
            "add",
            "<memberName> [options]",
            "Adds a member; start it afterwards",
            flags=(
                CommandFlag("learner", BOOL, "false", "the member follows and does not vote until it is promoted"),
                CommandFlag("peer-urls", STRING, "", "the member's advertised peer URLs (comma separated)"),
            ),
            module="member",
            function="run_add",
        ),
        Command("remove", "<memberID>", "Removes a member", module="member", function="run_remove"),
        Command(
            "update",
            "<memberID> [options]",
            "Updates a member's peer URLs",
            flags=(CommandFlag("peer-urls", STRING, "", "its peer URLs from now on (comma separated)"),),
            module="member",
            function="run_update",
        ),
        Command(
            "list",
            "",
            "Lists all members",
            details="The simple format lists: id, status, name, peer URLs, client URLs, learner?.",
            flags=(CONSISTENCY_FLAG,),
            module="member",
            function="run_list",
        ),
        Command(
            "promote",
            "<memberID>",
            "Promotes a learner to a voting member",
            details="A learner that has not caught up with the leader is refused.",
            module="member",
            function="run_promote",
        ),
    ),
)

DOWNGRADE: Final = Command(
    "downgrade",
    "<TARGET_VERSION>",
    "Downgrade the cluster by one minor version",
    details=DOWNGRADE_DETAILS,
    children=(
        Command(
            "validate",
            "<TARGET_VERSION>",
            "Checks whether a downgrade is possible",
            module="downgrade",
            function="run_validate",
        ),
        Command("enable", "<TARGET_VERSION>", "Enables a downgrade", module="downgrade", function="run_enable"),
        Command("cancel", "", "Cancels a downgrade", module="downgrade", function="run_cancel"),
    ),
)

ROOT: Final = Command(
    "etcdctl",
    "",
    "A command line client for etcd",
    children=(
        Command("get", "[options] <key> [range_end]", "Reads a key or a range", flags=GET_FLAGS, module="get"),
        Command(
            "put",
            "[options] <key> <value> (<value> can also be given from stdin)",
            "Writes a key",
            details=PUT_DETAILS,
            flags=(*PUT_FLAGS, TTL_FLAG),
            module="put",
        ),
        Command(
            "del",
            "[options] <key> [range_end]",
            "Deletes a key or a range",
            details=DEL_DETAILS,
            flags=DEL_FLAGS,
            module="delete",
        ),
        Command(
            "txn",
            "[options]",
            "Runs a transaction",
            details=TXN_DETAILS,
            flags=(CommandFlag("interactive", BOOL, "false", "prompt for each part", "i"),),
            module="txn",
        ),
        Command(
            "compaction",
            "[options] <revision>",
            "Compacts the history before a revision",
            flags=(CommandFlag("physical", BOOL, "false", "wait until the old revisions are off the disk"),),
            module="compaction",
        ),
        Command(
            "alarm",
            "<subcommand>",
            "List and disarm alarms",
            children=(
                Command("disarm", "", "Disarms all alarms", module="alarm", function="run_disarm"),
                Command("list", "", "Lists the active alarms", module="alarm", function="run_list"),
            ),
        ),
        DEFRAG,
        ENDPOINT,
        Command(
            "move-leader", "<transferee-member-id>", "Transfers leadership to another member", module="move_leader"
        ),
        Command(
            "watch",
            "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
            "Prints events as they happen",
            details=WATCH_DETAILS,
            flags=WATCH_FLAGS,
            module="watch",
        ),
        Command("version", "", "Prints the version", details=VERSION_DETAILS, module="common.version"),
        LEASE,
        MEMBER,
        SNAPSHOT,
        MAKE_MIRROR,
        Command(
            "lock",
            "<lockname> [exec-command arg1 arg2 ...]",
            "Holds a lock until interrupted, or while a command runs",
            details=LOCK_DETAILS,
            flags=(CommandFlag("ttl", INT, "10", "seconds after which the lock is free if this program dies"),),
            module="lock",
        ),
        Command(
            "elect",
            "<election-name> [proposal]",
            "Takes part in an election, or follows it",
            details=ELECT_DETAILS,
            flags=(CommandFlag("listen", BOOL, "false", "only print the leaders and their proposals", "l"),),
            module="elect",
        ),
        AUTH,
        USER,
        ROLE,
        CHECK,
        completion_command("etcdctl"),
        DOWNGRADE,
        Command("options", "", "Lists the flags that every command takes", details=OPTIONS_DETAILS, module="options"),
        *KEY_COMMANDS,
        QUEUE,
        CONTEXT,
        DOCTOR,
        Command(
            "dashboard",
            "[options]",
            "Shows the cluster in a browser",
            details=DASHBOARD_DETAILS,
            flags=(CommandFlag("port", INT, "0", "port on 127.0.0.1 (0: any free one)"),),
            module="dashboard",
        ),
        Command(
            "usage",
            "[options] [prefix]",
            "Shows storage usage by prefix",
            details=USAGE_DETAILS,
            flags=USAGE_FLAGS,
            module="usage",
            is_addition=True,
        ),
        Command(
            "top",
            "[options]",
            "Shows the busiest clients and prefixes of the last minute",
            details=TOP_DETAILS,
            flags=(
                CLUSTER_FLAG,
                CommandFlag("depth", INT, "2", "key segments per prefix, at most 4"),
                CommandFlag("limit", INT, "10", "rows of each list, at most 100"),
                CommandFlag("sort-by", STRING, "requests", "requests or bytes"),
            ),
            module="top",
            is_addition=True,
        ),
        Command(
            "help", "[command]", "Explains a command", details="etcdctl help [path to command]", module="etcdctl.help"
        ),
    ),
)


def inherited_flags(path: list[Command]) -> list[CommandFlag]:
    """Return the flags that the last command inherits from its groups and from etcdctl itself."""
    return [*GLOBAL_FLAGS, CONTEXT_FLAG, *(flag for group in path[:-1] for flag in group.flags)]


def flags_of(path: list[Command]) -> list[CommandFlag]:
    """Return all flags of a command."""
    return path[-1].own_flags + inherited_flags(path)


# The flags known before the command is found: enough to separate flags from commands.
ROOT_FLAGS: Final = FlagSet(flags_of([ROOT]))
