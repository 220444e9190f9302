/* Preloaded into members and their children: reports each sync and rename to the socket POWER_TRACER, before and
 * after the call, and waits until the tracer closes the connection. If nothing listens, the call just runs.
 * A report is "before" or "after", the call, and its one or two paths, with tabs between them. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

struct call {
    const char *name;
    char paths[2][PATH_MAX];
};

static void report(const char *when, const struct call *call) {
    int saved = errno;
    struct sockaddr_un address = {.sun_family = AF_UNIX}; /* an abstract name: it begins with a zero */
    int length = snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "%s", getenv("POWER_TRACER"));
    int tracer = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    if (TEMP_FAILURE_RETRY(connect(tracer, (struct sockaddr *)&address, sizeof address.sun_family + 1 + length)) == 0) {
        char text[3 * PATH_MAX];
        length = snprintf(text, sizeof text, "%s\t%s\t%s\t%s", when, call->name, call->paths[0], call->paths[1]);
        TEMP_FAILURE_RETRY(send(tracer, text, length, MSG_NOSIGNAL));
        TEMP_FAILURE_RETRY(recv(tracer, text, 1, 0));
    }
    close(tracer);
    errno = saved;
}

/* Writes the path of `name` in the directory `file`, or without a name that of `file` itself. */
static void locate(char path[PATH_MAX], int file, const char *name) {
    char link[32] = "/proc/self/cwd";
    if (file != AT_FDCWD) snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = name && name[0] == '/' ? 0 : readlink(link, path, PATH_MAX - 1);
    if (name && length >= 0) snprintf(path + length, PATH_MAX - length, "%s%s", length ? "/" : "", name);
}

#define REAL(function) ((typeof(&function))dlsym(RTLD_NEXT, #function))

#define RETURN_TRACED(call, expression) \
    report("before", &call);            \
    auto result = expression;           \
    if (result >= 0) report("after", &call); \
    return result

static struct call on_file(const char *name, int file) {
    struct call call = {.name = name};
    locate(call.paths[0], file, nullptr);
    return call;
}

int fsync(int file) {
    struct call call = on_file("fsync", file);
    RETURN_TRACED(call, REAL(fsync)(file));
}

int fdatasync(int file) {
    struct call call = on_file("fdatasync", file);
    RETURN_TRACED(call, REAL(fdatasync)(file));
}

/* LMDB commits by a write to a descriptor with O_DSYNC. */
ssize_t pwrite64(int file, const void *data, size_t size, off64_t offset) {
    if (!(fcntl(file, F_GETFL) & O_DSYNC)) return REAL(pwrite64)(file, data, size, offset);
    struct call call = on_file("dsync-write", file);
    RETURN_TRACED(call, REAL(pwrite64)(file, data, size, offset));
}

ssize_t pwrite(int file, const void *data, size_t size, off_t offset) { return pwrite64(file, data, size, offset); }

int renameat2(int old_folder, const char *old, int new_folder, const char *new, unsigned flags) {
    struct call call = {.name = "rename"};
    locate(call.paths[0], old_folder, old);
    locate(call.paths[1], new_folder, new);
    RETURN_TRACED(call, REAL(renameat2)(old_folder, old, new_folder, new, flags));
}

int renameat(int old_folder, const char *old, int new_folder, const char *new) {
    return renameat2(old_folder, old, new_folder, new, 0);
}

int rename(const char *old, const char *new) { return renameat2(AT_FDCWD, old, AT_FDCWD, new, 0); }
