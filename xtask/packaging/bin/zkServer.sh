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
directory=$(dirname "$0")/../conf
[ -f "$directory/${ZOOCFG:-zoo.cfg}" ] || directory=/etc/vivarium
directory=${ZOOCFGDIR:-${ZOO_CONF_DIR:-$directory}}
# Apache's script runs these first: they may have flags of the server, such as its JAAS file. They are written for bash,
# and variables in them may be unset.
set +u
for script in zookeeper-env.sh java.env; do
    if may_source "$directory/$script"; then
        # shellcheck source=/dev/null
        . "$directory/$script"
        export VIVARIUM_SOURCED="$VIVARIUM_SOURCED:$directory/$script"
    fi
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
# After a reboot, another process may have the id. One that has ended has no arguments, even if it still takes signals
# because the first process of a container never asks for it.
is_running() {
    local arguments config
    case $pid in '' | *[!0-9]*) return 1 ;; esac
    if [ -d /proc/self ]; then
        arguments=$({ tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null)
    else
        arguments=$(ps -ww -p "$pid" -o args= 2>/dev/null)
    fi
    case $arguments in *' serve '*) config=${arguments#* serve } config=${config% } ;; *) return 1 ;; esac
    case $config in /*) ;; *) config=/proc/$pid/cwd/$config ;; esac
    [ "$config" -ef "$file" ]
}

start() {
    [ -r "$file" ] || { tell "cannot read $file; pass its directory with --config, or set ZOOCFGDIR" && exit 1; }
    say 'Starting zookeeper ... '
    if is_running; then
        echo "already running as process $pid."
        exit 1
    fi
    logs=${ZOO_LOG_DIR:-$data}
    umask 027
    mkdir -p "$data" "$logs"
    log=$logs/${ZOO_LOG_FILE:-zookeeper.out}
    case $file in /*) ;; *) file=$PWD/$file ;; esac
    # The server stays in the caller's process group, so that a supervisor's SIGTERM reaches it. So does a Ctrl-C that is
    # meant for the calling script, which it must ignore.
    VIVARIUM_IGNORE_SIGINT=1 nohup "$program" serve "$file" >>"$log" 2>&1 </dev/null &
    pid=$!
    echo "$pid" >"$pid_file"
    sleep 1
    if is_running; then
        echo STARTED
    else
        rm -f "$pid_file"
        echo 'FAILED TO START'
        tell "The last line of $log: $(tail -n 1 "$log")"
        exit 1
    fi
}

stop() {
    say 'Stopping zookeeper ... '
    if is_running; then
        kill "$pid" || exit 1
        while is_running; do sleep 0.1; done
        rm -f "$pid_file"
        echo STOPPED
    elif [ -n "$pid" ]; then
        echo "no zookeeper to stop (process $pid, which $pid_file names, is no server of $file)"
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
start | stop | restart | status)
    if [ -e "$file" ] && [ ! -r "$file" ]; then
        tell "cannot read $file; run this as the server's user, or check the server with: vivarium status -s HOST:PORT"
        exit 1
    fi
    ;;
esac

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
