/* Preloaded into a server. While the file `sync-delay` exists in the working directory, each sync first waits for the number of
 * milliseconds in that file, and creates `sync-delayed` as proof. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

enum { STEP_MS = 20 };

static long delay_ms(void) {
    FILE *file = fopen("sync-delay", "r");
    if (file == NULL) return 0;
    long ms;
    int fields = fscanf(file, "%ld", &ms);
    fclose(file);
    return fields == 1 ? ms : 0;
}

static int call_late(const char *name, int fd) {
    for (long waited = 0; waited < delay_ms(); waited += STEP_MS) {
        if (waited == 0) close(creat("sync-delayed", 0600));
        poll(NULL, 0, STEP_MS);
    }
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    return real(fd);
}

int fsync(int fd) { return call_late("fsync", fd); }

int fdatasync(int fd) { return call_late("fdatasync", fd); }
