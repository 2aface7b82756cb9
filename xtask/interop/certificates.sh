#!/usr/bin/env bash
# Makes authority.pem, and server.pem for the loopback address, in a directory.
#
#     certificates.sh DIRECTORY
#
# It does not use `vivarium certs`, because the suites also run against Apache.
set -euo pipefail
cd "${1:?a directory}"

NEW_KEY=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)

openssl req -x509 "${NEW_KEY[@]}" -subj /CN=authority -addext keyUsage=critical,keyCertSign -keyout authority.key -out authority.pem
openssl req -new "${NEW_KEY[@]}" -subj /CN=127.0.0.1 -keyout server.pem -out server.csr
printf '%s\n' subjectAltName=IP:127.0.0.1,DNS:localhost authorityKeyIdentifier=keyid >extensions
openssl x509 -req -in server.csr -CA authority.pem -CAkey authority.key -set_serial 1 -extfile extensions >>server.pem
