#!/usr/bin/env bash
# The shell, for tools that call Apache ZooKeeper's script of this name.
program=${VIVARIUM:-vivarium}

# The value of a variable, or the contents of the file that NAME_FILE names.
variable() {
    local reference=$1_FILE
    if [ -n "${!reference-}" ]; then tr -d '\r' <"${!reference}"; else printf %s "${!1-}"; fi
}

# As in Bitnami's image, log in as ZOO_CLIENT_USER unless the caller chooses other credentials.
user=$(variable ZOO_CLIENT_USER) enabled=$(variable ZOO_ENABLE_AUTH)
yes='^([Yy][Ee][Ss]|[Tt][Rr][Uu][Ee]|1)$'
other_credentials=' --user| --jaas|auth\.login\.config|sasl\.client=false'
if [[ -n $user && $enabled =~ $yes ]] &&
    ! [[ " $* ${CLIENT_JVMFLAGS-}" =~ $other_credentials ]]; then
    exec "$program" shell --user "$user" --password-file <(variable ZOO_CLIENT_PASSWORD) "$@"
fi
exec "$program" shell "$@"
