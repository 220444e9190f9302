"""The table of API 2's commands and flags, in the order of the help text.

Names, shorthands, defaults and argument notations are those of etcdctl 3.4; the descriptions are our own. A word in
backquotes in a flag's description is the name of its value in the help.
"""

from typing import Final

from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl2.flags import RepeatedFlag

HELP_FLAG: Final = CommandFlag("help", BOOL, "false", "show this help", "h")

GLOBAL_FLAGS: Final = (
    CommandFlag("debug", BOOL, "false", "print each request as a command line of curl"),
    CommandFlag("no-sync", BOOL, "false", "use the given endpoints only, without asking the cluster for its members"),
    CommandFlag("output", STRING, "simple", "how answers are printed: `simple`, extended or json", "o"),
    CommandFlag("discovery-srv", STRING, "", "domain whose SRV records name the endpoints", "D"),
    CommandFlag("insecure-discovery", BOOL, "false", "also use endpoints of SRV records that are without TLS"),
    CommandFlag("peers", STRING, "", "deprecated: use --endpoints", "C"),
    CommandFlag("endpoint", STRING, "", "deprecated: use --endpoints"),
    CommandFlag(
        "endpoints",
        STRING,
        "",
        'URLs of members, separated by commas (default: "http://127.0.0.1:2379,http://127.0.0.1:4001")',
    ),
    CommandFlag("cert-file", STRING, "", "client certificate"),
    CommandFlag("key-file", STRING, "", "key of the client certificate"),
    CommandFlag("ca-file", STRING, "", "CA bundle that the servers' certificates are verified with"),
    CommandFlag("username", STRING, "", "user[:password]; asks for the password when it is missing", "u"),
    CommandFlag("timeout", DURATION, "2s", "how long a member may take to begin its answer"),
    CommandFlag("total-timeout", DURATION, "5s", "how long a command may take, unless it watches"),
    HELP_FLAG,
    CommandFlag("version", BOOL, "false", "print the version", "v"),
)

TTL: Final = CommandFlag("ttl", INT, "0", "seconds after which it expires; 0: never")
SORT: Final = CommandFlag("sort", BOOL, "false", "sort the answer by key")
QUORUM: Final = CommandFlag("quorum", BOOL, "false", "read through a quorum", "q")
AFTER_INDEX: Final = CommandFlag("after-index", INT, "0", "begin after this index; 0: now")

SET_DETAILS: Final = """A <value> that begins with '-' may look like a flag. Put '--' before the arguments then:

   $ set -- <key> <value>"""

BACKUP_DETAILS: Final = """It copies the v2 keys, also of a running member. --with-v3 waits for the member to stop.
   Instead of that flag, you can copy member/snap/db of the stopped member into the backup. Only etcdkit
   can restore such a backup. Upstream can restore the others, from the version that wrote them up to 3.5.

   A start with --force-new-cluster bumps the revision if the source had other voters. The copy of a single
   member keeps its revision, and so may a copy that another program made. If the source had later writes,
   revisions then repeat: use `etcdutl snapshot restore` instead."""

# For commands without arguments the usage line ends with a space.
NO_ARGUMENTS: Final = " "

KEY_COMMANDS: Final = (
    Command(
        "mk",
        "<key> <value>",
        "create a key that does not exist yet",
        flags=(
            CommandFlag("in-order", BOOL, "false", "create a key below the directory <key>, after all others there"),
            TTL,
        ),
        module="keys",
        function="run_mk",
    ),
    Command("mkdir", "<key>", "create a directory", flags=(TTL,), module="keys", function="run_mkdir"),
    Command(
        "rm",
        "<key>",
        "remove a key or a directory",
        flags=(
            CommandFlag("dir", BOOL, "false", "also if it is an empty directory"),
            CommandFlag("recursive", BOOL, "false", "also if it is a directory, with all that is in it", "r"),
            CommandFlag("with-value", STRING, "", "only if it has this value"),
            CommandFlag("with-index", INT, "0", "only if it was last modified at this index"),
        ),
        module="keys",
        function="run_rm",
    ),
    Command("rmdir", "<key>", "remove an empty directory or a key", module="keys", function="run_rmdir"),
    Command("get", "<key>", "print the value of a key", flags=(SORT, QUORUM), module="keys", function="run_get"),
    Command(
        "ls",
        "[key]",
        "list a directory",
        flags=(
            SORT,
            CommandFlag("recursive", BOOL, "false", "also what is in its directories", "r"),
            CommandFlag("p", BOOL, "false", "put a slash (/) behind directories"),
            QUORUM,
        ),
        module="keys",
        function="run_ls",
    ),
    Command(
        "set",
        "<key> <value>",
        "write the value of a key",
        details=SET_DETAILS,
        flags=(
            TTL,
            CommandFlag("swap-with-value", STRING, "", "only if it has this value"),
            CommandFlag("swap-with-index", INT, "0", "only if it was last modified at this index"),
        ),
        module="keys",
        function="run_set",
    ),
    Command(
        "setdir",
        "<key>",
        "create a directory, or set when an existing one expires",
        flags=(TTL,),
        module="keys",
        function="run_setdir",
    ),
    Command(
        "update",
        "<key> <value>",
        "write the value of an existing key",
        flags=(TTL,),
        module="keys",
        function="run_update",
    ),
    Command(
        "updatedir",
        "<key> <value>",
        "set when an existing directory expires",
        flags=(TTL,),
        module="keys",
        function="run_updatedir",
    ),
)

WATCH: Final = Command(
    "watch",
    "<key>",
    "wait for a change of a key and print it",
    flags=(
        CommandFlag("forever", BOOL, "false", "go on until interrupted", "f"),
        AFTER_INDEX,
        CommandFlag("recursive", BOOL, "false", "also what is below the key", "r"),
    ),
    module="watch",
)

EXEC_WATCH: Final = Command(
    "exec-watch",
    "<key> <command> [args...]",
    "run a program for each change of a key",
    flags=(AFTER_INDEX, CommandFlag("recursive", BOOL, "false", "also what is below the key", "r")),
    module="exec_watch",
)

BACKUP: Final = Command(
    "backup",
    NO_ARGUMENTS,
    "copy a data directory, without the members of its cluster",
    details=BACKUP_DETAILS,
    flags=(
        CommandFlag("data-dir", STRING, "", "data directory to copy"),
        CommandFlag("wal-dir", STRING, "", "its log, where that is elsewhere"),
        CommandFlag("backup-dir", STRING, "", "data directory to make"),
        CommandFlag("backup-wal-dir", STRING, "", "its WAL directory, if separate"),
        CommandFlag("with-v3", BOOL, "false", "also the data of API 3"),
    ),
    module="backup",
)

CLUSTER_HEALTH: Final = Command(
    "cluster-health",
    NO_ARGUMENTS,
    "ask every member whether it is healthy",
    flags=(CommandFlag("forever", BOOL, "false", "again every 10 seconds, until interrupted", "f"),),
    module="cluster_health",
)

MEMBER: Final = Command(
    "member",
    "",
    "list, add, update and remove members",
    children=(
        Command("list", NO_ARGUMENTS, "list the members of the cluster", module="member", function="run_list"),
        Command("add", "<name> <peerURL>", "add a member to the cluster", module="member", function="run_add"),
        Command("remove", "<memberID>", "remove a member from the cluster", module="member", function="run_remove"),
        Command(
            "update",
            "<memberID> <peerURLs>",
            "change the peer URLs of a member",
            module="member",
            function="run_update",
        ),
    ),
)

ROLES: Final = RepeatedFlag("roles", "a role; may be given several times")


def _permission_flags(verb: str) -> tuple[CommandFlag, ...]:
    return (
        CommandFlag("path", STRING, "", f"path of the keys; /dir/* matches all below /dir/ ({verb})"),
        CommandFlag("read", BOOL, "false", f"{verb} reading"),
        CommandFlag("write", BOOL, "false", f"{verb} writing"),
        CommandFlag("readwrite", BOOL, "false", f"{verb} both", "rw"),
    )


USER: Final = Command(
    "user",
    "",
    "manage users",
    children=(
        Command("add", "<user>", "add a user; asks for the password", module="user", function="run_add"),
        Command("get", "<user>", "print the roles of a user", module="user", function="run_get"),
        Command("list", "<user>", "list all users", module="user", function="run_list"),
        Command("remove", "<user>", "remove a user", module="user", function="run_remove"),
        Command("grant", "<user>", "give roles to a user", flags=(ROLES,), module="user", function="run_grant"),
        Command("revoke", "<user>", "take roles from a user", flags=(ROLES,), module="user", function="run_revoke"),
        Command("passwd", "<user>", "change the password of a user", module="user", function="run_passwd"),
    ),
)

ROLE: Final = Command(
    "role",
    "",
    "manage roles",
    children=(
        Command("add", "<role> ", "add a role", module="role", function="run_add"),
        Command("get", "<role>", "print what a role permits", module="role", function="run_get"),
        Command("list", NO_ARGUMENTS, "list all roles", module="role", function="run_list"),
        Command("remove", "<role>", "remove a role", module="role", function="run_remove"),
        Command(
            "grant",
            "<role>",
            "let a role read or write keys",
            flags=_permission_flags("permit"),
            module="role",
            function="run_grant",
        ),
        Command(
            "revoke",
            "<role>",
            "revoke a permission from a role",
            flags=_permission_flags("forbid"),
            module="role",
            function="run_revoke",
        ),
    ),
)

AUTH: Final = Command(
    "auth",
    "",
    "switch authentication on and off",
    children=(
        Command("enable", NO_ARGUMENTS, "switch authentication on", module="auth", function="run_enable"),
        Command("disable", NO_ARGUMENTS, "switch authentication off", module="auth", function="run_disable"),
    ),
)

# Every group has this command besides its own.
HELP: Final = Command("help", "[command]", "print this list, or the help of a command")

COMMANDS: Final = (BACKUP, CLUSTER_HEALTH, *KEY_COMMANDS, WATCH, EXEC_WATCH, MEMBER, USER, ROLE, AUTH)
