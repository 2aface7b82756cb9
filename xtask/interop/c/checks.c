// What a C program sees when several messages reach it at once.
//
// usage: checks HOST:PORT,...

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "zookeeper.h"

// A stalled client waits at least for its next ping, a third of its session timeout.
enum { SESSION_MS = 10000, STALL_MS = 2000, CONNECT_MS = 30000, ROUNDS = 5, READS = 20, THREADS = 4 };

static zhandle_t *zk, *other;
static atomic_int arrived, failure;

static long now_ms(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static void note(int code) {
    if (code != ZOK) failure = code;
}

static void on_event(zhandle_t *from, int type, int state, const char *path, void *context) {
    if (type == ZOO_CHANGED_EVENT) arrived++;
}

static void on_data(int code, const char *data, int length, const struct Stat *stat, const void *context) {
    note(code);
    arrived++;
}

static void wait_for(int count) {
    long deadline = now_ms() + STALL_MS;
    while (arrived < count && now_ms() <= deadline) usleep(1000);
}

static zhandle_t *open_session(const char *servers) {
    zhandle_t *handle = zookeeper_init(servers, on_event, SESSION_MS, NULL, NULL, 0);
    for (long deadline = now_ms() + CONNECT_MS; handle != NULL && now_ms() < deadline; usleep(1000)) {
        if (zoo_state(handle) == ZOO_CONNECTED_STATE) return handle;
    }
    return NULL;
}

static void watch(const char *path) {
    struct Stat stat;
    note(zoo_exists(zk, path, true, &stat));
}

static void own_write(void) {
    watch("/c-a");
    note(zoo_set(zk, "/c-a", "x", 1, -1));
    wait_for(1);
}

static void reads(void) {
    for (int n = 0; n < READS; n++) note(zoo_aget(zk, "/c-a", false, on_data, NULL));
    wait_for(READS);
}

static void events(void) {
    watch("/c-a");
    watch("/c-b");
    zoo_op_t operations[2];
    zoo_op_result_t results[2];
    struct Stat stats[2];
    zoo_set_op_init(&operations[0], "/c-a", "y", 1, -1, &stats[0]);
    zoo_set_op_init(&operations[1], "/c-b", "y", 1, -1, &stats[1]);
    note(zoo_multi(other, 2, operations, results));
    wait_for(2);
}

static void *write_once(void *unused) {
    note(zoo_set(zk, "/c-b", "z", 1, -1));
    return NULL;
}

static void writers(void) {
    pthread_t threads[THREADS];
    for (int n = 0; n < THREADS; n++) pthread_create(&threads[n], NULL, write_once, NULL);
    for (int n = 0; n < THREADS; n++) pthread_join(threads[n], NULL);
}

// Each check has a session of its own, so that it inherits no unread message.
static void check(const char *servers, const char *what, void (*act)(void)) {
    zk = open_session(servers);
    failure = zk == NULL ? ZCONNECTIONLOSS : ZOK;
    long took = 0;
    for (int round = 0; round < ROUNDS && failure == ZOK && took < STALL_MS; round++) {
        long start = now_ms();
        arrived = 0;
        act();
        took = now_ms() - start;
    }
    if (failure == ZOK && took < STALL_MS) {
        printf("ok c: no stall: %s\n", what);
    } else {
        printf("FAILED c: no stall: %s: status \"%s\" after %ld ms\n", what, zerror(failure), took);
    }
    fflush(stdout);
    if (zk != NULL) zookeeper_close(zk);
}

int main(int count, char **arguments) {
    // OpenSSL writes to its socket without MSG_NOSIGNAL.
    signal(SIGPIPE, SIG_IGN);
    zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
    other = count == 2 ? open_session(arguments[1]) : NULL;
    if (other == NULL) {
        fprintf(stderr, "there is no session\n");
        return 1;
    }
    zoo_create(other, "/c-a", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);
    zoo_create(other, "/c-b", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);
    check(arguments[1], "a write to a watched znode", own_write);
    check(arguments[1], "pipelined reads", reads);
    check(arguments[1], "two events of one multi", events);
    check(arguments[1], "threads that share a session", writers);
    zookeeper_close(other);
    return 0;
}
