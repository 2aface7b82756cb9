#!/usr/bin/env bash
# Has the running server remove old snapshots and logs, for jobs that call Apache ZooKeeper's script of this name.
# Usage: zkCleanup.sh [--config DIR] [DATALOGDIR [DATADIR]] [-n] COUNT
set -u
fail() {
    printf '%s\n' "$*" >&2
    exit 1
}

if [ "${1-}" = --config ] && [ $# -ge 2 ]; then
    ZOOCFGDIR=$2
    shift 2
fi
directories=()
while [ $# -gt 1 ]; do
    if [ "$1" != -n ]; then directories+=("$1"); fi
    shift
done
count=${1-}
[[ $count =~ ^[1-9][0-9]{0,8}$ && $count -ge 3 && ${#directories[@]} -le 2 ]] ||
    fail "Usage: $0 [--config DIR] [DATALOGDIR [DATADIR]] -n COUNT, where COUNT is the number of snapshots to keep, at least 3"

if [ ${#directories[@]} -gt 0 ]; then
    data=${directories[${#directories[@]} - 1]}
else
    file=${ZOOCFG:-zoo.cfg}
    directory=$(dirname "$0")/../conf
    [ -f "$directory/$file" ] || directory=/etc/vivarium
    case $file in */*) ;; *) file=${ZOOCFGDIR:-${ZOO_CONF_DIR:-$directory}}/$file ;; esac
    # The last value of dataDir, without the escapes of a properties file.
    data=$(sed -n 's/[[:space:]]*$//; s/\\\(.\)/\1/g; s/^[[:space:]]*dataDir[[:space:]=:]\{1,\}//p' "$file" | tail -n 1)
    [ -n "$data" ] || fail "cannot find dataDir in $file; set ZOOCFGDIR, or pass the directory"
fi
files=$data/vivarium-1
[ -d "$files" ] || fail "cannot find $files; pass the server's dataDir, and run this as the server's user"

# The other end is crates/vivarium/src/cleanup.rs. The server may be another user, and must be able to read the request.
request=$files/purge-request answer=$files/purge-answer
umask 022
trap 'rm -f "$request" "$answer"' EXIT
rm -f "$request" "$answer"
# Root must not write through a link that the server's user has put there.
set -o noclobber
echo "$count" >"$request" ||
    fail "cannot leave a request in $files; run this as the server's user. On a full disk, the server removes old files by itself."
seconds=${ZOO_CLEANUP_TIMEOUT:-30}
for ((tenths = 0; tenths < seconds * 10; tenths++)); do
    if [ ! -e "$request" ]; then
        cat "$answer" 2>/dev/null || echo "the result is in the server's log"
        exit 0
    fi
    sleep 0.1
done
fail "no server has finished purging $files within $seconds seconds; only a running server can remove its files, so start it" \
    "or check its log, and try again"
