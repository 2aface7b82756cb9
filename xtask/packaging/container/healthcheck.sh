#!/usr/bin/env bash
# Liveness check: succeeds whenever the server process answers, with or without a quorum. For readiness, use
# `zkServer.sh status`.
set -eu

# The value of a variable, or the contents of the file that NAME_FILE names.
variable() {
    local reference=$1_FILE
    if [ -n "${!reference-}" ]; then tr -d '\r' <"${!reference}"; else printf %s "${!1-}"; fi
}

seconds=$(variable ZOO_HC_TIMEOUT) port=$(variable ZOO_PORT_NUMBER) file=${ZOO_CONF_DIR:-/conf}/zoo.cfg
# Arithmetic would run commands in any other text.
[[ $seconds =~ ^[0-9]+$ ]] || seconds=5
if [ -e "$file" ]; then server=(--config "$file"); else server=(--server "localhost:${port:-2181}"); fi
exec "${VIVARIUM:-vivarium}" status --live --timeout "$((seconds * 1000))" "${server[@]}"
