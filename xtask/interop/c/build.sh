#!/usr/bin/env bash
# Builds Apache's C client with OpenSSL, which Debian's binary packages leave out.
#
#     build.sh DIRECTORY JARS
#
# Fetches Debian's source package once, and makes cli_mt, load_gen and checks in DIRECTORY.
# JARS is the directory of Apache's jars, one of which generates the C code of the protocol's records.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
jars=${2:?the directory of the jars}
cd "${1:?a directory}"

CLIENT=source/zookeeper-client/zookeeper-client-c
FLAGS=(-O1 -pthread -DTHREADED -DHAVE_OPENSSL_H -I. "-I$CLIENT/include")

fetch() {
    # Ignore failures: a stale package index may still work.
    apt-get update -qq || true
    # This list of sources is private, so the system's stays as it is.
    apt-cache madison zookeeper-bin | awk '{ sub("/", " ", $6); print "deb-src", $5, $6 }' | sort -u >sources.list
    mkdir -p lists/partial source
    local private=(-o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=-
        -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
    apt-get "${private[@]}" update -qq
    apt-get "${private[@]}" source -qq --download-only zookeeper
    tar -xf zookeeper_*.orig.tar.?z -C source --strip-components=1
    rm -r lists
}

compile_library() {
    java -cp "$jars/*" org.apache.jute.compiler.generated.Rcc -l c source/zookeeper-jute/src/main/resources/zookeeper.jute
    printf '#define HAVE_%s 1\n' ARPA_INET_H NETDB_H NETINET_IN_H POLL SYS_SOCKET_H SYS_TIME_H UNISTD_H >config.h
    # OpenSSL 3 has no FIPS_mode.
    printf '#define %s\n' 'PACKAGE_STRING "zookeeper"' 'FIPS_mode() 0' >>config.h
    cc "${FLAGS[@]}" -w -c zookeeper.jute.c "$CLIENT"/src/hashtable/*.c \
        "$CLIENT"/src/{addrvec,mt_adaptor,recordio,zk_hashtable,zk_log,zookeeper}.c
    ar rc libzookeeper.a ./*.o
}

# link PROGRAM SOURCE [FLAG...]: connect.c replaces the program's calls of zookeeper_init.
link() {
    cc "${FLAGS[@]}" "${@:3}" -Wl,--wrap=zookeeper_init -o "$1" "$2" "$here/connect.c" libzookeeper.a -lssl -lcrypto -lm
}

[[ -d $CLIENT ]] || fetch
[[ -e libzookeeper.a ]] || compile_library
link cli_mt "$CLIENT/src/cli.c" -w
link load_gen "$CLIENT/src/load_gen.c" -w
link checks "$here/checks.c" -std=gnu23 -Wall
