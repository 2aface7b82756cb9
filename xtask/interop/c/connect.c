// Makes a program connect over TLS if the variable INTEROP_TLS names a directory of certificates.

#include <stdio.h>
#include <stdlib.h>

#include "zookeeper.h"

zhandle_t *__real_zookeeper_init(const char *, watcher_fn, int, const clientid_t *, void *, int);

zhandle_t *__wrap_zookeeper_init(const char *servers, watcher_fn watcher, int timeout,
                                 const clientid_t *session, void *context, int flags) {
    const char *folder = getenv("INTEROP_TLS");
    if (folder == NULL) {
        return __real_zookeeper_init(servers, watcher, timeout, session, context, flags);
    }
    // The library insists on a certificate of its own, although no server asks for it.
    char files[16384];
    snprintf(files, sizeof files, "%1$s/authority.pem,%1$s/server.pem,%1$s/server.pem,unused", folder);
    return zookeeper_init_ssl(servers, files, watcher, timeout, session, context, flags);
}
