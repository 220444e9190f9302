"""Outside base/host/system.py, the source uses only those names of the system that every build of Python has."""

import ast

import pytest

from tests.tidy.survey import name_of, source_files

pytestmark = pytest.mark.slow

# Add a name only if it exists on macOS, and on conda-forge's Python, which is built for an old C library.
PORTABLE = {
    "errno": """
        EACCES EAGAIN EBADF EBUSY EDQUOT EEXIST EINPROGRESS EINVAL EIO ENODEV ENOSPC ENOTEMPTY EPERM EPIPE EROFS
        ESPIPE EWOULDBLOCK EXDEV
    """,
    "fcntl": "LOCK_EX LOCK_NB LOCK_SH flock",
    "mmap": "MAP_ANONYMOUS MAP_PRIVATE PAGESIZE mmap",
    "os": """
        O_APPEND O_CLOEXEC O_CREAT O_DIRECTORY O_EXCL O_NONBLOCK O_RDONLY O_RDWR O_TRUNC O_WRONLY PathLike SEEK_END
        WNOHANG W_OK X_OK _exit access chdir chown close cpu_count devnull dup dup2 environ execv fchmod fchown fdopen
        fork fsdecode fsencode fspath fstat fsync ftruncate fwalk get_blocking get_terminal_size getcwd geteuid getpid
        environb execve get_exec_path chmod isatty getsid killpg setpgid setsid
        kill link listdir lstat makedirs mkdir open path pathsep pipe pread pwrite read register_at_fork rename
        replace rmdir set_blocking stat stat_result strerror umask uname unlink urandom waitpid waitstatus_to_exitcode
        scandir statvfs write waitid P_PID WEXITED WNOWAIT WSTOPPED
    """,
    "resource": "RLIMIT_AS RLIMIT_MEMLOCK RLIMIT_NOFILE RLIM_INFINITY RUSAGE_SELF getrlimit getrusage setrlimit",
    "select": "POLLOUT poll select",
    "signal": """
        ITIMER_REAL SIGABRT SIGALRM SIGBUS SIGCONT SIGINT SIGIO SIGKILL SIGPIPE SIGPROF SIGQUIT SIGSEGV SIGSTOP SIGTERM
        SIGUSR1 SIGUSR2 SIGVTALRM SIGXCPU SIG_DFL SIG_IGN Signals getsignal raise_signal setitimer siginterrupt signal
        strsignal SIGHUP SIG_BLOCK SIG_SETMASK pthread_sigmask valid_signals default_int_handler
    """,
    "socket": """
        AF_INET AF_INET6 AF_UNIX AddressFamily IPPROTO_IPV6 IPPROTO_TCP IPV6_V6ONLY MSG_PEEK SHUT_RDWR SHUT_WR
        SOCK_DGRAM SOCK_STREAM SOL_SOCKET SO_ERROR SO_KEEPALIVE SO_REUSEADDR SO_REUSEPORT SO_SNDBUF TCP_NODELAY
        create_connection gaierror getaddrinfo gethostbyaddr gethostname has_dualstack_ipv6 socket socketpair
    """,
    "termios": "",
    "time": """
        gmtime localtime mktime monotonic monotonic_ns perf_counter perf_counter_ns process_time sleep strftime strptime
        thread_time time time_ns
    """,
}
WINDOWS_ONLY = {("signal", "SIGBREAK")}


def find_system_names(text):
    imported = {module for module in PORTABLE if f"import {module}" in text}  # elsewhere, `time` can be a variable
    for node in ast.walk(ast.parse(text)):
        match node:
            case ast.Attribute(value=ast.Name(id=module), attr=name) if module in imported:
                yield module, name
            case ast.ImportFrom(module=module, names=names) if module in PORTABLE:
                yield from ((module, each.name) for each in names)


def test_optional_names_come_from_one_module():
    found = [
        f"{name_of(path)}: {module}.{name}"
        for path in source_files()
        if name_of(path) != "base/host/system.py"
        for module, name in find_system_names(path.read_text())
        if name not in PORTABLE[module].split() and (module, name) not in WINDOWS_ONLY
    ]

    assert not found, "give it a fallback in base/host/system.py, or list it as portable"
