// Preloaded into a member, it gives the member's clock and its turns to benchmarks/lockstep.py.
//
// The clock stands still while the member runs. When the event loop would sleep, the member sends its timeout
// to the socket $LOCKSTEP_SOCKET, and waits for an order, which advances its clock.

#define _GNU_SOURCE
#include <errno.h>
#include <sched.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

enum action : int64_t { RUN, BEGIN_COUNT, END_COUNT };

struct order {
    int64_t passed_ns;  // since the last order
    enum action action;
};

constexpr int64_t YIELD_NS = 10'000;
constexpr int64_t MILLISECOND = 1'000'000;
constexpr int64_t SECOND = 1'000'000'000;
// Ahead of the real clock. Otherwise a thread that waits for the GIL with a deadline would spin.
constexpr int64_t START_NS = 300'000'000 * SECOND;

static _Atomic int64_t now_ns = START_NS;
static int driver = -1;

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        return syscall(SYS_clock_gettime, clock, time);
    }
    // Work takes no time, so it takes no CPU time either.
    int64_t ns = clock == CLOCK_THREAD_CPUTIME_ID || clock == CLOCK_PROCESS_CPUTIME_ID ? 0 : now_ns;
    *time = (struct timespec){ns / SECOND, ns % SECOND};
    return 0;
}

// Python sleeps until a time of the clock above, which the kernel does not know.
int clock_nanosleep(clockid_t, int flags, const struct timespec *time, struct timespec *) {
    int64_t ns = time->tv_sec * SECOND + time->tv_nsec - (flags & TIMER_ABSTIME ? now_ns : 0);
    syscall(SYS_nanosleep, &(struct timespec){ns / SECOND, ns % SECOND}, nullptr);
    return 0;
}

// A busy wait must end.
int sched_yield() {
    now_ns += YIELD_NS;
    return syscall(SYS_sched_yield);
}

// The watchdog's alarm would come by the real clock. This still makes one system call.
int setitimer(__itimer_which_t which, const struct itimerval *, struct itimerval *old) {
    return syscall(SYS_setitimer, which, &(struct itimerval){}, old);
}

// A member reacts to its reads from the disk, which depend on what else uses the page cache.
int getrusage(__rusage_who_t who, struct rusage *usage) {
    int result = syscall(SYS_getrusage, who, usage);
    usage->ru_inblock = usage->ru_majflt = 0;
    return result;
}

// The driver gets the event loop's epoll, to see whether the member has work.
static void connect_to_driver(int epoll) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strncpy(address.sun_path, getenv("LOCKSTEP_SOCKET"), sizeof address.sun_path - 1);
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof epoll)] = {};
    struct msghdr message = {
        .msg_iov = &(struct iovec){"", 1}, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control
    };
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof epoll), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(header), &epoll, sizeof epoll);
    driver = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (connect(driver, (struct sockaddr *)&address, sizeof address) || sendmsg(driver, &message, 0) < 0) {
        abort();
    }
}

static struct order wait_for_order(int64_t timeout_ns) {
    struct order order;
    send(driver, &timeout_ns, sizeof timeout_ns, MSG_NOSIGNAL);
    if (TEMP_FAILURE_RETRY(recv(driver, &order, sizeof order, 0)) != sizeof order) {
        _exit(EXIT_FAILURE);  // the driver has ended
    }
    return order;
}

static int poll_now(int epoll, struct epoll_event *events, int count) {
    return syscall(SYS_epoll_pwait, epoll, events, count, 0, nullptr, 0);
}

int epoll_pwait(int epoll, struct epoll_event *events, int count, int timeout_ms, const sigset_t *) {
    if (driver < 0) {
        connect_to_driver(epoll);
    }
    int64_t deadline_ns = timeout_ms < 0 ? INT64_MAX : now_ns + timeout_ms * MILLISECOND;
    int ready = poll_now(epoll, events, count);
    while (ready == 0 && now_ns < deadline_ns) {
        CALLGRIND_TOGGLE_COLLECT;
        struct order order = wait_for_order(deadline_ns - now_ns);
        now_ns += order.passed_ns;
        ready = poll_now(epoll, events, count);
        CALLGRIND_TOGGLE_COLLECT;
        if (order.action == BEGIN_COUNT) {
            CALLGRIND_START_INSTRUMENTATION;
            CALLGRIND_ZERO_STATS;
        } else if (order.action == END_COUNT) {
            CALLGRIND_DUMP_STATS;
        }
    }
    return ready;
}
