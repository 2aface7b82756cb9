#!/usr/bin/env bash
# Entry point of the image. Writes zoo.cfg and myid from the variables of the official zookeeper image and of
# bitnami/zookeeper, unless the files exist, and runs the command. README.md in the parent directory lists the variables.
# Lists in variables are split into words, and must not be expanded as file names.
set -euf

BITNAMI_VARIABLES=(
    ZOO_SERVER_ID ZOO_PORT_NUMBER ZOO_PEER_TYPE ZOO_MAX_CNXNS ZOO_MAX_SESSION_TIMEOUT ZOO_PRE_ALLOC_SIZE ZOO_SNAPCOUNT
    ZOO_AUTOPURGE_INTERVAL ZOO_AUTOPURGE_RETAIN_COUNT ZOO_RECONFIG_ENABLED ZOO_LISTEN_ALLIPS_ENABLED ZOO_LOG_LEVEL
    ZOO_ENABLE_ADMIN_SERVER ZOO_ADMIN_SERVER_PORT_NUMBER ZOO_ENABLE_PROMETHEUS_METRICS ZOO_PROMETHEUS_METRICS_PORT_NUMBER
    ZOO_HC_TIMEOUT ZOO_FIPS_MODE ALLOW_ANONYMOUS_LOGIN
    ZOO_ENABLE_AUTH ZOO_SERVER_USERS ZOO_SERVER_PASSWORDS ZOO_CLIENT_USER ZOO_CLIENT_PASSWORD
    ZOO_ENABLE_QUORUM_AUTH ZOO_QUORUM_SERVER_USERS ZOO_QUORUM_SERVER_PASSWORDS
    ZOO_QUORUM_LEARNER_USER ZOO_QUORUM_LEARNER_PASSWORD
    ZOO_TLS_CLIENT_ENABLE ZOO_TLS_PORT_NUMBER ZOO_TLS_CLIENT_AUTH ZOO_TLS_QUORUM_ENABLE ZOO_TLS_QUORUM_CLIENT_AUTH
    ZOO_TLS_{CLIENT,QUORUM}_{KEY,TRUST}STORE_{FILE,PASSWORD,TYPE}
)
OTHER_VARIABLES=(
    ZOO_CONF_DIR ZOO_DATA_DIR ZOO_DATA_LOG_DIR ZOO_LOG_DIR ZOO_MY_ID ZOO_SERVERS ZOO_PORT ZOO_CFG_EXTRA
    ZOO_TICK_TIME ZOO_INIT_LIMIT ZOO_SYNC_LIMIT ZOO_MAX_CLIENT_CNXNS ZOO_STANDALONE_ENABLED ZOO_4LW_COMMANDS_WHITELIST
    ZOO_AUTOPURGE_PURGEINTERVAL ZOO_AUTOPURGE_SNAPRETAINCOUNT ZOO_ADMINSERVER_ENABLED
    ZOO_ADMIN_SERVER_ADDRESS ZOO_NEW_ENSEMBLE ZOO_STATUS_OPTIONS JVMFLAGS
)

refuse() {
    echo "cannot start: $*" >&2
    exit 2
}
upper() { printf %s "$1" | tr '[:lower:]' '[:upper:]'; }
is_on() { case $1 in [Yy][Ee][Ss] | [Tt][Rr][Uu][Ee] | 1) ;; *) return 1 ;; esac; }
is_off() { case $1 in [Nn][Oo] | [Ff][Aa][Ll][Ss][Ee] | 0 | [Oo][Ff][Ff]) ;; *) return 1 ;; esac; }
matches() { [[ $1 =~ $2 ]]; }
has_users() { is_on "${ZOO_ENABLE_AUTH-}" && [ -n "${ZOO_SERVER_USERS-}" ]; }
is_mounted() { grep -Eq "^[^ ]* $1 " "${VIVARIUM_MOUNTS:-/proc/mounts}" 2>/dev/null; }
# Bitnami's lists are separated by commas, semicolons or white space.
items() { printf '%s\n' "$1" | tr -s ',; \t\r' '\n' | sed '/^$/d'; }

# NAME_FILE names a file with the value of NAME, and overrides it.
read_variable_files() {
    local name reference value
    for name in "${BITNAMI_VARIABLES[@]}" "${OTHER_VARIABLES[@]}"; do
        reference=${name}_FILE
        [ -n "${!reference-}" ] || continue
        value=$(tr -d '\r' <"${!reference}") || refuse "cannot read ${!reference}, which $reference names"
        export "$name=${value#$'\xef\xbb\xbf'}"
        unset "$reference"
    done
}

check_unknown_variables() {
    local name
    for name in "${!ZOO_@}"; do
        [[ " ${BITNAMI_VARIABLES[*]} ${OTHER_VARIABLES[*]} " != *" $name "* && $name != ZOO_CFG_* ]] || continue
        if matches "$name" 'AUTH|SASL|SSL|TLS' && is_on "${!name}"; then
            refuse "$name looks like a security setting, but this image has no such variable"
        fi
        if [ -n "${!name}" ]; then echo "$name has no effect in this image" >&2; fi
    done
}

# Checks the lists PREFIX_USERS and PREFIX_PASSWORDS.
check_users() {
    local users=$1_USERS passwords=$1_PASSWORDS
    [ -n "$(items "${!users-}")" ] || refuse "$2 is set, but $users is empty"
    [ "$(items "${!users}" | wc -l)" = "$(items "${!passwords-}" | wc -l)" ] ||
        refuse "$users and $passwords have different lengths; commas, semicolons and spaces separate their items"
}

# A variable that asks for authentication or TLS must not be ignored.
check_security_variables() {
    local name
    for name in ZOO_ENABLE_AUTH ZOO_ENABLE_QUORUM_AUTH ZOO_TLS_{CLIENT,QUORUM}_ENABLE ALLOW_ANONYMOUS_LOGIN; do
        [ -z "${!name-}" ] || is_on "${!name}" || is_off "${!name}" || refuse "$name must be yes or no, not '${!name}'"
    done
    if is_on "${ZOO_ENABLE_AUTH-}"; then
        # The users may instead be in a JAAS file that a flag names.
        if has_users || [[ ${JVMFLAGS-}${SERVER_JVMFLAGS-} != *-Djava.security.auth.login.config=* ]]; then
            check_users ZOO_SERVER ZOO_ENABLE_AUTH
        fi
    elif is_off "${ALLOW_ANONYMOUS_LOGIN-}"; then
        refuse "ALLOW_ANONYMOUS_LOGIN=$ALLOW_ANONYMOUS_LOGIN requires ZOO_ENABLE_AUTH=yes"
    elif [ -n "${ZOO_SERVER_USERS-}" ]; then
        [ -n "${ZOO_ENABLE_AUTH-}${ALLOW_ANONYMOUS_LOGIN-}" ] ||
            refuse 'ZOO_SERVER_USERS is set, but ZOO_ENABLE_AUTH is not; set it to yes or no'
        echo 'ZOO_SERVER_USERS has no effect without ZOO_ENABLE_AUTH=yes' >&2
    fi
    if is_on "${ZOO_ENABLE_QUORUM_AUTH-}"; then
        check_users ZOO_QUORUM_SERVER ZOO_ENABLE_QUORUM_AUTH
        for name in ZOO_QUORUM_LEARNER_{USER,PASSWORD}; do
            [ -n "${!name-}" ] || refuse "ZOO_ENABLE_QUORUM_AUTH is set, but $name is empty"
        done
    elif [[ -z ${ZOO_ENABLE_QUORUM_AUTH-} && -n ${ZOO_QUORUM_SERVER_USERS-} ]]; then
        refuse 'ZOO_QUORUM_SERVER_USERS is set, but ZOO_ENABLE_QUORUM_AUTH is not; set it to yes or no'
    fi
}

# The variables do not change an existing config file, so it must itself have what they ask for.
check_existing_file() {
    local rule name key value
    for rule in ZOO_ENABLE_QUORUM_AUTH:quorum.auth.serverRequireSasl:true ZOO_TLS_QUORUM_ENABLE:sslQuorum:true \
        'ZOO_TLS_CLIENT_ENABLE:secureClientPort:[1-9]'; do
        IFS=: read -r name key value <<<"$rule"
        if is_on "${!name-}" && ! grep -Eiq "^[[:space:]]*${key}[[:space:]=:]+$value" "$file"; then
            refuse "$name is set, but the existing $file does not enable $key; add that key, or remove the file"
        fi
    done
}

# The two images have different defaults. Bitnami's apply where anything specific to that image is used.
uses_bitnami() {
    local name
    for name in "${BITNAMI_VARIABLES[@]}"; do
        if [ -n "${!name-}" ]; then return 0; fi
    done
    [[ $is_run_sh = yes || $volume != /data ]] || has_bitnami_servers
}

has_bitnami_servers() { [[ ${ZOO_SERVERS-} =~ [^[:space:]] && $ZOO_SERVERS != *=* ]]; }

# The server.N lines. Bitnami's list has no IDs, or has them after two colons: zoo1:2888:3888,zoo2:2888:3888::7
servers() {
    local server id number=0
    if has_bitnami_servers; then
        for server in $(items "$ZOO_SERVERS"); do
            number=$((number + 1))
            # An IPv6 address has two colons, too.
            id=${server##*::}
            case $id in *[!0-9]*) id=$number ;; *) server=${server%::*} ;; esac
            echo "server.$id=$server;$port"
        done
    elif [[ ${ZOO_SERVERS-} = *=* ]]; then
        for server in $ZOO_SERVERS; do printf '%s\n' "$server"; done
    elif is_off "${ZOO_STANDALONE_ENABLED-}"; then
        echo "server.$my_id=localhost:2888:3888;$port"
    fi
}

# One name:password per line, from the lists PREFIX_USERS and PREFIX_PASSWORDS.
users() {
    local users=$1_USERS passwords=$1_PASSWORDS
    paste -d: <(items "${!users}") <(items "${!passwords}")
}

quorum_jaas() {
    local module='org.apache.zookeeper.server.auth.DigestLoginModule required' escape='s/[\\"$]/\\&/g'
    echo "QuorumServer { $module"
    users ZOO_QUORUM_SERVER | sed "$escape"'; s/\([^:]*\):\(.*\)/    user_\1="\2"/'
    echo '; };'
    echo "QuorumLearner { $module"
    sed "$escape"'; s/.*/    username="&"/' <<<"$ZOO_QUORUM_LEARNER_USER"
    sed "$escape"'; s/.*/    password="&"/' <<<"$ZOO_QUORUM_LEARNER_PASSWORD"
    echo '; };'
}

# Writes the passwords at every start, so that changed secrets take effect. The flags name the files for a zoo.cfg
# that does not.
write_credentials() {
    has_users || is_on "${ZOO_ENABLE_QUORUM_AUTH-}" || return 0
    # The config directory may be a read-only mount, and a mounted zoo.cfg may have its own files of these names.
    if is_generated && [ -w "$conf" ]; then
        secrets=$conf
    else
        secrets=$(mktemp -d 2>/dev/null) ||
            refuse "the SASL passwords need a writable ${TMPDIR:-/tmp}; mount a tmpfs or an emptyDir there, or set TMPDIR"
    fi
    if has_users; then
        (umask 077 && users ZOO_SERVER >"$secrets/users")
        SERVER_JVMFLAGS="-Dzookeeper.sasl.usersFile=$secrets/users ${SERVER_JVMFLAGS-}"
    fi
    if is_on "${ZOO_ENABLE_QUORUM_AUTH-}"; then
        (umask 077 && quorum_jaas >"$secrets/jaas.conf")
        SERVER_JVMFLAGS="-Djava.security.auth.login.config=$secrets/jaas.conf ${SERVER_JVMFLAGS-}"
    fi
    export SERVER_JVMFLAGS
}

GENERATED='# Generated from the environment variables of the container.'
is_generated() { [ ! -e "$file" ] || grep -qxF "$GENERATED" "$file"; }

# Prints a line of zoo.cfg unless the value is empty. An empty address is kept, because it means loopback.
put() { if [ -n "$2" ] || matches "$1" '(PortAddress|serverAddress|httpHost)$'; then printf '%s=%s\n' "$1" "${2//\\/\\\\}"; fi; }
put_switch() { if is_on "$2"; then put "$1" true; else put "$1" "${2:+false}"; fi; }

# put_stores KEY_PREFIX VARIABLE_PREFIX
put_stores() {
    local store property name
    for store in keyStore trustStore; do
        for property in location:FILE password:PASSWORD type:TYPE; do
            name=$2_$(upper "$store")_${property#*:}
            put "$1.$store.${property%:*}" "${!name-}"
        done
    done
}

security_settings() {
    if has_users; then
        put authProvider.1 org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        put sasl.usersFile "$secrets/users"
    fi
    if is_on "${ZOO_ENABLE_QUORUM_AUTH-}"; then
        for key in enableSasl learnerRequireSasl serverRequireSasl; do put "quorum.auth.$key" true; done
        put java.security.auth.login.config "$secrets/jaas.conf"
    fi
    if is_on "${ZOO_TLS_CLIENT_ENABLE-}"; then
        put secureClientPort "${ZOO_TLS_PORT_NUMBER:-3181}"
        put ssl.clientAuth "${ZOO_TLS_CLIENT_AUTH-}"
        put_stores ssl ZOO_TLS_CLIENT
    fi
    if is_on "${ZOO_TLS_QUORUM_ENABLE-}"; then
        put sslQuorum true
        put ssl.quorum.clientAuth "${ZOO_TLS_QUORUM_CLIENT_AUTH-}"
        put_stores ssl.quorum ZOO_TLS_QUORUM
    fi
    put_switch fips-mode "${ZOO_FIPS_MODE-}"
}

# ZOO_CFG_EXTRA has whole lines. ZOO_CFG_autopurge_purgeInterval=1 is the line autopurge.purgeInterval=1.
extra_settings() {
    local line key
    for line in ${ZOO_CFG_EXTRA-}; do printf '%s\n' "$line"; done
    while IFS= read -r -d '' line; do
        key=${line%%=*}
        if [[ $key = ZOO_CFG_* && $key != ZOO_CFG_EXTRA ]]; then
            key=${key#ZOO_CFG_}
            put "${key//_/.}" "${line#*=}"
        fi
    done < <(env -0)
}

configuration() {
    local listed extra admin_address=0.0.0.0 init_limit=5 sync_limit=2 words='' session_timeout=''
    listed=$(servers) extra=$(extra_settings)
    if uses_bitnami; then init_limit=10 sync_limit=5 words='srvr, mntr' session_timeout=40000; fi
    put dataDir "$data"
    put dataLogDir "$data_log"
    put tickTime "${ZOO_TICK_TIME:-2000}"
    put initLimit "${ZOO_INIT_LIMIT:-$init_limit}"
    put syncLimit "${ZOO_SYNC_LIMIT:-$sync_limit}"
    put maxClientCnxns "${ZOO_MAX_CLIENT_CNXNS:-60}"
    put maxCnxns "${ZOO_MAX_CNXNS-}"
    put maxSessionTimeout "${ZOO_MAX_SESSION_TIMEOUT:-$session_timeout}"
    put preAllocSize "${ZOO_PRE_ALLOC_SIZE-}"
    put snapCount "${ZOO_SNAPCOUNT-}"
    put autopurge.snapRetainCount "${ZOO_AUTOPURGE_SNAPRETAINCOUNT:-${ZOO_AUTOPURGE_RETAIN_COUNT-}}"
    put autopurge.purgeInterval "${ZOO_AUTOPURGE_PURGEINTERVAL:-${ZOO_AUTOPURGE_INTERVAL-}}"
    put 4lw.commands.whitelist "${ZOO_4LW_COMMANDS_WHITELIST:-$words}"
    put peerType "${ZOO_PEER_TYPE-}"
    put_switch standaloneEnabled "${ZOO_STANDALONE_ENABLED-}"
    put_switch reconfigEnabled "${ZOO_RECONFIG_ENABLED-}"
    put_switch quorumListenOnAllIPs "${ZOO_LISTEN_ALLIPS_ENABLED-}"
    # The container's own name may resolve only some time after it starts.
    if uses_bitnami; then put electionPortBindRetry 0; fi
    # The console on the admin port shows znodes, so it must not be more exposed than the plaintext client port.
    if matches "$listed$extra" '(clientPortAddress=|;)(127\.|localhost|\[?::1)'; then admin_address=127.0.0.1; fi
    if [[ $extra$'\n' = *clientPortAddress=$'\n'* || $listed = *';:'* ]]; then admin_address=127.0.0.1; fi
    put_switch admin.enableServer "${ZOO_ADMINSERVER_ENABLED:-${ZOO_ENABLE_ADMIN_SERVER:-yes}}"
    put admin.serverPort "${ZOO_ADMIN_SERVER_PORT_NUMBER-}"
    put admin.serverAddress "${ZOO_ADMIN_SERVER_ADDRESS-$admin_address}"
    if is_on "${ZOO_ENABLE_PROMETHEUS_METRICS-}"; then
        put metricsProvider.className org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
        put metricsProvider.httpPort "${ZOO_PROMETHEUS_METRICS_PORT_NUMBER:-7000}"
    fi
    security_settings
    # The official image has client ports only in its server lines. Leaving them out there makes a TLS-only server.
    if [[ $listed != *';'* ]] && { [[ -z $listed || $extra != *secureClientPort=* ]] || uses_bitnami; }; then
        put clientPort "$port"
    fi
    printf '%s\n' "$listed" "$extra" "$GENERATED" | sed '/^$/d'
}

# Restricts the root znode to the SASL users, as Bitnami's image does. A new ensemble may wait long for its other
# servers, and the container may restart before it serves, so a file records that this is still to be done.
close_root() {
    local server=127.0.0.1:$port acl first path said told=''
    acl=$(items "$ZOO_SERVER_USERS" | sed 's/.*/sasl:&:crdwa/' | paste -sd, -)
    first=$(users ZOO_SERVER | sed -n 1p)
    set_acl() { "$program" shell -s "$server" --wait "$@" setAcl "$path" "$acl" 2>&1; }
    until "$program" status -s "$server" >/dev/null 2>&1; do sleep 1; done
    for path in /zookeeper/quota /zookeeper /; do
        until said=$(set_acl); do
            # With sessionRequireClientSASLAuth=true, only authenticated clients may write.
            if [[ $said = *'by SASL'* ]] &&
                said=$(set_acl --user "${first%%:*}" --password-file <(printf %s "${first#*:}")); then
                break
            fi
            # An earlier start has already set this ACL.
            if [[ $said = *'Insufficient permission'* ]]; then break; fi
            if [ "$said" != "$told" ]; then echo "cannot set the ACL of $path yet; retrying: $said" >&2; fi
            told=$said
            sleep 1
        done
    done
    rm -f "$data/root-is-open"
}

# Server 1 closes the root, or the first listed server if no server has that ID.
closes_root() {
    local ids
    ids=$(servers | sed -n 's/^server\.\([0-9]*\)=.*/\1/p')
    if grep -qx 1 <<<"$ids"; then ids=1; fi
    has_users && [[ -z $ids || ${ids%%$'\n'*} = "$my_id" ]]
}

set_up() {
    if [ -e "$file" ]; then check_existing_file; fi
    write_credentials
    if [[ ! -e $file && $file = "$conf/zoo.cfg" ]]; then
        [ -w "$conf" ] || refuse "$conf is not writable; mount a zoo.cfg there, or a writable volume"
        # A file that an interrupted start left incomplete would be taken for a mounted one.
        (umask 077 && configuration >"$file.new")
        mv "$file.new" "$file"
    fi
    if [ ! -e "$data/myid" ]; then
        if closes_root; then : >"$data/root-is-open"; fi
        # Only for the first rollout of an ensemble: a volume that replaces a lost one is not new.
        if is_on "${ZOO_NEW_ENSEMBLE-}"; then : >"$data/initialize"; fi
        echo "$my_id" >"$data/myid"
    fi
}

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

# As in zkServer.sh, these scripts may set flags, such as the JAAS file. They may use unset variables.
read_flags() {
    local script
    set +euf
    for script in zookeeper-env.sh java.env; do
        if may_source "$conf/$script"; then
            # shellcheck source=/dev/null
            . "$conf/$script"
            export VIVARIUM_SOURCED="$VIVARIUM_SOURCED:$conf/$script"
        fi
    done
    export SERVER_JVMFLAGS JVMFLAGS
}

serve() {
    local verbosity=() level=${ZOO_LOG_LEVEL-}
    case $(upper "$level") in
    TRACE | DEBUG | ALL) verbosity=(--verbose) ;;
    WARN | ERROR | FATAL | OFF) verbosity=(--quiet) ;;
    esac
    read_flags
    exec "$program" serve "$file" "${verbosity[@]}"
}

# Whether this is a command that reads the server's config file. With --to, import needs an empty directory instead.
reads_config() { matches "$*" '(^|[ /])vivarium( -[^ ]+)* (import|init|refound) ' && ! matches "$*" ' --to[ =]'; }

# Runs such a command with the server's settings. The server's messages call the config file zoo.cfg.
run_with_config() {
    local word words=()
    for word; do
        if [[ $word = zoo.cfg && ! -e $word ]]; then word=$file; fi
        words+=("$word")
    done
    if [ "$1" = vivarium ]; then words[0]=$program; fi
    read_flags
    exec "${words[@]}"
}

read_variable_files
program=${VIVARIUM:-vivarium}
conf=${ZOO_CONF_DIR:-/conf}
my_id=${ZOO_MY_ID:-${ZOO_SERVER_ID:-1}}
port=2181
# Kubernetes sets ZOO_PORT to a URL if there is a service named zoo.
if [[ ${ZOO_PORT-} =~ ^[0-9]+$ ]]; then port=$ZOO_PORT; fi
port=${ZOO_PORT_NUMBER:-$port}

# The image has the data directories of both images. Only a mount tells which ones are in use.
bitnami=${BITNAMI_VOLUME_DIR:-/bitnami} volume=/data
if is_mounted "$bitnami(/zookeeper(/data)?)?"; then volume=$bitnami/zookeeper/data; fi
data=${ZOO_DATA_DIR:-$volume}
data_log=${ZOO_DATA_LOG_DIR-}
# Earlier versions ignored a volume at /datalog, and their log must stay where it is.
if [ -z "$data_log" ] && is_mounted /datalog && [[ -e /datalog/vivarium-1 || ! -e $data/vivarium-1 ]]; then
    data_log=/datalog
fi

# Bitnami's run.sh and setup.sh are links to this script.
case ${0##*/} in run.sh | setup.sh) set -- "$0" "$@" ;; esac
action=run is_run_sh=no named=''
case ${1-serve} in
serve) action=serve named=${2-} ;;
/run.sh | */zookeeper/run.sh) action=serve named=${2-} is_run_sh=yes ;;
*/zookeeper/setup.sh) action=none is_run_sh=yes ;;
zkServer.sh | */zkServer.sh)
    arguments=("${@:2}")
    if [ "${2-}" = --config ]; then conf=${3-} arguments=("${@:4}"); else conf=${ZOOCFGDIR:-$conf}; fi
    if [ "${arguments[0]-start-foreground}" = start-foreground ]; then action=serve named=${arguments[1]-}; fi
    ;;
zkCli.sh | */zkCli.sh) exec "$@" ;;
esac
file=${named:-${ZOOCFG:-zoo.cfg}}
case $file in */*) ;; *) file=$conf/$file ;; esac

# A wrapper that calls the entry point itself may set further variables first. Bitnami's image sets up only for run.sh.
if [[ $action = run ]]; then
    if [[ $* = *entrypoint.sh* || $* = */run.sh* ]]; then exec "$@"; fi
    if [[ $volume != /data && $* != *zkServer.sh* ]] && ! reads_config "$@"; then exec "$@"; fi
fi
check_unknown_variables
check_security_variables
umask 027
mkdir -p "$data" "$conf" 2>/dev/null || true
# Commands such as `vivarium version` also work on a read-only file system.
if [[ $action = run && (! -w $data || (! -e $file && ! -w $conf)) ]]; then exec "$@"; fi
if [ ! -w "$data" ]; then
    echo "cannot start: $data is not writable; chown it to $(id -u):$(id -g), or run the container with --user" >&2
    exit 3
fi
set_up
if [[ $action = serve || $* = *'zkServer.sh '*start* || $* = *' serve '* ]]; then
    if has_users && [ -e "$data/root-is-open" ]; then close_root & fi
fi
case $action in
serve) serve ;;
run) if reads_config "$@"; then run_with_config "$@"; else exec "$@"; fi ;;
esac
