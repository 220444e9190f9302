/* Preloaded into a member: each sync of a file takes SLOW_DISK_MS longer, or down to a third of that.
 * It does not end while there is a file whose path is HANGING_DISK and the id of the process.
 * If there is one whose path is CHANGING_DISK and that id, each byte of its size adds a millisecond. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int slowly(long number, int file) {
    static long longest_us = -1;
    if (longest_us < 0) {
        const char *text = getenv("SLOW_DISK_MS");
        longest_us = text ? atol(text) * 1000 : 0;
    }
    if (longest_us > 0) {
        struct timespec now;
        clock_gettime(CLOCK_MONOTONIC, &now);
        usleep(longest_us / 3 + now.tv_nsec / 7 % (longest_us * 2 / 3 + 1));
    }
    const char *prefix = getenv("HANGING_DISK");
    if (prefix) {
        char mark[4096];
        snprintf(mark, sizeof mark, "%s%d", prefix, getpid());
        while (access(mark, F_OK) == 0) usleep(20000);
    }
    prefix = getenv("CHANGING_DISK");
    if (prefix) {
        char mark[4096];
        struct stat status;
        snprintf(mark, sizeof mark, "%s%d", prefix, getpid());
        if (stat(mark, &status) == 0 && status.st_size > 0) {
            struct timespec left = {status.st_size / 1000, status.st_size % 1000 * 1000000};
            while (nanosleep(&left, &left) != 0) continue; /* a signal must not shorten it */
        }
    }
    return syscall(number, file);
}

int fdatasync(int file) { return slowly(SYS_fdatasync, file); }
int fsync(int file) { return slowly(SYS_fsync, file); }
