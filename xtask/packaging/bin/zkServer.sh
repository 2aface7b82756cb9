#!/usr/bin/env bash
# Starts and stops a server, for tools that call Apache ZooKeeper's script of this name.
# Usage: zkServer.sh [--config DIR] {start|start-foreground|stop|version|restart|status|print-cmd} [FILE]
set -u
say() { printf '%s' "$*"; }
tell() { printf '%s\n' "$*" >&2; }

# Whether only root can change what a path leads to. The owner of a directory can replace its files, and so can whoever
# may write to it, unless it is sticky. zkServer.sh and entrypoint.sh have the same function.
only_root_controls() {
    local path=$1 target
    case $path in /*) ;; *) path=$PWD/$path ;; esac
    while :; do
        [ -n "$(find "${path:-/}" -prune -user 0 \( -type l -o -type d -perm -1000 -o ! -perm -020 ! -perm -002 \))" ] || return 1
        if [ -L "$path" ]; then
            target=$(readlink "$path")
            case $target in /*) ;; *) target=${path%/*}/$target ;; esac
            only_root_controls "$target" || return 1
        fi
        [ -n "$path" ] || return 0
        path=${path%/*}
    done
}

# Root must not run a file that the server's user could have written.
may_source() {
    [ -f "$1" ] || return 1
    if [ "$(id -u)" != 0 ] || only_root_controls "$1"; then return 0; fi
    echo "ignoring $1: a user other than root can change it or a directory above it; run this as the server's user" >&2
    return 1
}

program=${VIVARIUM:-$(command -v vivarium || echo /usr/bin/vivarium)}
if [ "${1-}" = --config ]; then
    ZOOCFGDIR=${2-}
    shift 2
fi
# The image names its directory by the second variable.
directory=${ZOOCFGDIR:-${ZOO_CONF_DIR:-/etc/vivarium}}
# Apache's script runs these first: they may have flags of the server, such as its JAAS file. They are written for bash,
# and variables in them may be unset.
set +u
for script in zookeeper-env.sh java.env; do
    # shellcheck source=/dev/null
    if may_source "$directory/$script"; then . "$directory/$script"; fi
done
set -u
export SERVER_JVMFLAGS JVMFLAGS
command=${1-}
file=${2:-${ZOOCFG:-zoo.cfg}}
case $file in */*) ;; *) file=$directory/$file ;; esac
if [ "$command" != version ]; then tell "Using config: $file"; fi

# The last value of dataDir, without the escapes of a properties file.
data=$(sed -n 's/[[:space:]]*$//; s/\\\(.\)/\1/g; s/^[[:space:]]*dataDir[[:space:]=:]\{1,\}//p' "$file" 2>/dev/null | tail -n 1)
pid_file=${ZOOPIDFILE:-$data/zookeeper_server.pid}
pid=$(cat "$pid_file" 2>/dev/null)
# A process that has ended still takes signals until its parent asks for it. The first process of many containers never
# does that.
is_running() {
    [ -n "$pid" ] && kill -0 "$pid" 2>/dev/null || return 1
    case $(sed 's/.*) //' "/proc/$pid/stat" 2>/dev/null) in Z*) return 1 ;; esac
}

start() {
    say 'Starting zookeeper ... '
    if is_running; then
        echo "already running as process $pid."
        exit 1
    fi
    logs=${ZOO_LOG_DIR:-$data}
    umask 027
    mkdir -p "$data" "$logs"
    nohup "$program" serve "$file" >>"$logs/${ZOO_LOG_FILE:-zookeeper.out}" 2>&1 </dev/null &
    pid=$!
    echo "$pid" >"$pid_file"
    sleep 1
    if is_running; then
        echo STARTED
    else
        echo 'FAILED TO START'
        exit 1
    fi
}

stop() {
    say 'Stopping zookeeper ... '
    if is_running; then
        kill "$pid"
        while is_running; do sleep 0.1; done
        rm -f "$pid_file"
        echo STOPPED
    else
        echo "no zookeeper to stop (could not find file $pid_file)"
    fi
}

status() {
    # These apply only if the server has no plaintext port. Its certificate names the host, not `localhost`. Without
    # stores in the flags, `status` uses the server's own.
    flags=-Dzookeeper.ssl.hostnameVerification=false
    case ${CLIENT_JVMFLAGS-} in *-Dzookeeper.ssl.*) flags="$flags -Dzookeeper.client.secure=true" ;; esac
    # shellcheck disable=SC2086 # The variable holds several options.
    answer=$(CLIENT_JVMFLAGS="$flags ${CLIENT_JVMFLAGS-}" "$program" status --json --config "$file" ${ZOO_STATUS_OPTIONS-})
    # Without an answer, `status` has printed the reason.
    [ -n "$answer" ] || exit 1
    field() { sed -nE 's/.*"'"$1"'":("(([^"\\]|\\.)*)"|(true|false)).*/\2\4/p' <<<"$answer"; }
    server=$(field server) why=$(field error)
    tell "Client port found: ${server##*:}. Client address: ${server%:*}. Client SSL: $(field tls)."
    case $why in
    '') echo "Mode: $(field role)" ;;
    *'Connection refused'*) tell 'Error contacting service. It is probably not running.' ;;
    *) tell "Error contacting service: $why" ;;
    esac
    [ -z "$why" ]
}

case $command in
start) start ;;
start-foreground) exec "$program" serve "$file" ;;
stop) stop ;;
restart)
    stop
    pid=
    start
    ;;
status) status ;;
version) exec "$program" version ;;
print-cmd) echo "$program serve $file" ;;
*)
    tell "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd}"
    exit 1
    ;;
esac
